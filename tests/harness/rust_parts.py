"""Which target of the Makefile runs a test in Rust. The patterns are those of the shell.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from fnmatch import fnmatchcase

_ENGINE = "core/cairnlog/"
_STORE = "core/store/"

# `make test` runs these programs. They use the engine as it is built for the demo.
PRODUCT = (f"{_STORE}*", "cli/tool/*")

# `make rust` runs these only with ALL=1. It has other seeds of the simulation, and the leader's
# code runs beside each client.
SLOW = (
    f"{_STORE}*::leader",
    f"{_ENGINE}tests::simulation::seeds_from_*",
    f"{_ENGINE}tests::powercut::what_was_acknowledged_survives_every_power_cut",
    f"{_ENGINE}delivery::delay::every::vixie::*",
    f"{_STORE}hostile::*",
    f"{_STORE}shared::killed_*",
    "cli/damage/*",
    "cli/tool/limits::wrong_input_is_refused_within_a_few_times_its_size",
    "cli/tool/threads::commands_fail_with_a_message",
    "cli/tool/verify::a_store_that_is_being_written_has_no_findings",
)

# These try many cases or much data. A sanitizer slows them down several times, so `make sanitize`
# runs them and the slow tests only with ALL=1.
HEAVY = (
    f"{_ENGINE}tests::simulation::random_plans",
    f"{_ENGINE}tests::faults::*",
    f"{_ENGINE}tests::index::*",
    f"{_ENGINE}tests::many_queues::*",
    "*::each_ring_keeps_its_messages_in_each_lap",
    "*::a_file_beyond_the_limit_is_not_taken_into_memory",
    "cli/tool/limits::*",
    "cli/tool/*every_fixture*",
    "cli/tool/reading::keys_and_ids_of_fixtures_lead_to_the_manifest_s_records",
    # Twenty instrumented processes can keep their leader silent for so long that it seems stalled.
    "cli/tool/sharing::twenty_appends_at_once_all_succeed",
)

# `make quick` runs the engine's unit tests, without the slow ones, the heavy ones and these.
NOT_QUICK = (
    "*kill*",
    f"{_ENGINE}tests::parallel_recovery::*",
    "*::no_move_is_missed_by_a_task",
)


def matches(name: str, patterns: Sequence[str]) -> bool:
    return any(fnmatchcase(name, pattern) for pattern in patterns)


PARTS: dict[str, Callable[[str], bool]] = {
    "quick": lambda name: not matches(name, (*SLOW, *HEAVY, *NOT_QUICK)),
    "rust": lambda name: not matches(name, SLOW),
    "rust.product": lambda name: not matches(name, SLOW) and matches(name, PRODUCT),
    "rust.internals": lambda name: not matches(name, (*SLOW, *PRODUCT)),
    "sanitize": lambda name: not matches(name, (*SLOW, *HEAVY)),
}
