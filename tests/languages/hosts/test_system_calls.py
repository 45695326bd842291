"""The reference lists each system call of the libraries, and systemd's usual filter allows them.

SPDX-License-Identifier: Apache-2.0
"""

import re
from pathlib import Path

import pytest

from harness.build_outputs import CHECKOUT
from languages.hosts.confined import calls_of
from languages.hosts.programs import FULL, HERE, LOADS, LOADS_SCRIPT, SMALL, compile_c, run

pytestmark = [pytest.mark.part("system-calls"), pytest.mark.needs_linux("strace")]

PAGE = "docs/reference/system-calls.md"
# load.c begins with this call. Those before it belong to the loader.
FIRST_CALL = "getppid"
# Each process gets its own trace, and with -I2 the signals that strace gets. The trace has only
# calls that have returned, because strace can misread the one that a kill interrupts.
TRACER = """exec strace -f -I2 -e raw=all -e status=successful,failed \\
    -o "$(mktemp trace.XXXXXX)" "$@"
"""
# A load that lacks its call has missed its path. These depend neither on the C library nor on time.
CALLS_OF_LOADS = {
    "defaults": "fallocate",
    "pool": "mlock2",
    "warm_files": "mlock",
    "rolling_and_removal": "unlinkat",
    "full_shared": "connect",
}


def listed_calls(heading: str = "") -> set[str]:
    """Returns the calls in the last column of the page's tables, from a heading on."""
    page = (CHECKOUT / PAGE).read_text()
    cells = re.findall(r"^\|.*\|(.*)\|$", page[page.index(heading) :], re.MULTILINE)
    return {call for cell in cells for call in re.findall(r"`(\w+)`", cell)}


def traced_calls(trace: Path) -> set[str]:
    """Returns the calls that the threads of one process have made after its start."""
    calls = re.findall(r"^\d+ +(\w+)\(.*\) += [-\d]", trace.read_text(), re.MULTILINE)
    return set(calls[calls.index(FIRST_CALL) + 1 :])


@pytest.fixture(scope="module")
def programs(tmp_path_factory: pytest.TempPathFactory) -> dict[str, list[str]]:
    return {
        library: compile_c(HERE / "load.c", tmp_path_factory.mktemp(library), library)
        for library in (SMALL, FULL)
    }


def test_the_filter_for_services_allows_each_listed_call() -> None:
    assert listed_calls() - calls_of("@system-service") == set()


def test_the_page_names_the_calls_that_stricter_filters_forbid() -> None:
    forbidden = calls_of("@privileged") | calls_of("@resources")
    assert listed_calls() & forbidden == listed_calls("## Privileged calls") != set()


@pytest.mark.parametrize(
    ("library", "load"), [(library, load) for library, loads in LOADS.items() for load in loads]
)
def test_a_load_makes_only_listed_calls(
    programs: dict[str, list[str]], library: str, load: str, tmp_path: Path
) -> None:
    tracer = tmp_path / "tracer"
    tracer.write_text(TRACER)
    run(LOADS_SCRIPT, load, "sh", tracer.name, *programs[library], cwd=tmp_path)
    calls = {call for trace in tmp_path.glob("trace.*") for call in traced_calls(trace)}
    assert CALLS_OF_LOADS.get(load, "mmap") in calls
    assert calls - listed_calls() == set(), f"{PAGE} lacks these calls"
