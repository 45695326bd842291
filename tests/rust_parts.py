"""Which target of the Makefile runs a test in Rust. The patterns are those of the shell.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from fnmatch import fnmatchcase

_ENGINE = "core/cairnlog/"
_STORE = "core/store/"

# `make rust-slow` runs these, and `make rust` all others. `make rust` has other seeds of the
# simulation, and the leader's code runs beside each client.
SLOW = (
    f"{_STORE}*::leader",
    f"{_ENGINE}tests::simulation::seeds_from_*",
    f"{_ENGINE}tests::powercut::what_was_acknowledged_survives_every_power_cut",
    f"{_ENGINE}delivery::delay::every::vixie::*",
    f"{_STORE}hostile::*",
    f"{_STORE}shared::killed_*",
    "cli/damage/*",
)

# `make quick` runs the two programs of the engine, without the slow tests and without these.
NOT_QUICK = (
    f"{_STORE}*::client",
    # They start processes, or need other programs.
    *(f"{_STORE}{file}::*" for file in ("examples", "fork", "shared", "sigbus")),
    "*kill*",
    # They try many cases, or wait for real time.
    f"{_ENGINE}tests::simulation::random_plans",
    f"{_ENGINE}tests::faults::*",
    f"{_ENGINE}tests::index::*",
    f"{_ENGINE}tests::many_queues::*",
    f"{_ENGINE}tests::parallel_recovery::*",
    "*::each_ring_keeps_its_messages_in_each_lap",
    "*::a_file_beyond_the_limit_is_not_taken_into_memory",
    "*::no_move_is_missed_by_a_task",
    *(f"{_STORE}{file}::*" for file in ("async_tail", "descriptors", "replication", "warm_up")),
    f"{_STORE}queues::queues_of_rocketmq_are_read_and_built_to_the_same_bytes::*",
    f"{_STORE}reader::a_file_that_is_removed_while_the_log_is_opened_is_no_error",
    f"{_STORE}retention::files_go_while_others_append_read_and_scan::*",
    f"{_STORE}store_basics::a_read_during_the_close_finds_everything_or_says_so::*",
)


def matches(name: str, patterns: Sequence[str]) -> bool:
    return any(fnmatchcase(name, pattern) for pattern in patterns)


PARTS: dict[str, Callable[[str], bool]] = {
    "quick": lambda name: not matches(name, (*SLOW, *NOT_QUICK)),
    "rust": lambda name: not matches(name, SLOW),
    "rust-slow": lambda name: matches(name, SLOW),
}
