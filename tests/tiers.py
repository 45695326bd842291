"""The three tiers of tests, and the targets of the Makefile that each one runs.

tests/run.py runs a tier. tests/test_tiers.py checks that no target and no test is forgotten.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class Part:
    """A target of the Makefile."""

    name: str
    after: tuple[str, ...] = ()
    """The builds that must be complete before it starts."""
    needs: str = ""
    """If this is missing on the machine, the part is left out. See `missing` in tests/run.py."""
    on_disk: bool = False
    """Keeps temporary files on the disk. Other parts keep them in memory if there is room."""
    is_alone: bool = False
    """Runs beside no other part. Its many processes would make tests with time limits fail."""


# A tier starts the builds that its parts need, in this order. Those that download come first, so
# that they overlap with the compiler.
BUILDS = (
    Part("venv"),
    Part("stock-judge", needs="stock"),
    Part("programs"),
    Part("python-package", ("venv", "programs")),
)

_PROGRAMS = ("programs",)
_PACKAGE = ("venv", "programs", "python-package")
_STOCK = (*_PACKAGE, "stock-judge")

# In each tier, the slowest parts start first.
TIERS: dict[str, tuple[Part, ...]] = {
    "test": (
        Part("rust", _PROGRAMS),
        Part("java", _PACKAGE, needs="java"),
        Part("python", _PACKAGE),
        Part("c", _PROGRAMS),
        Part("project", _PACKAGE),
    ),
    "check": (
        Part("installed"),
        Part("rust-slow", _PROGRAMS),
        Part("browser", _PACKAGE),
        Part("site", _PROGRAMS, needs="java"),
        Part("cross"),
        Part("counts"),
        Part("frameworks", _PACKAGE),
        Part("spring", _PACKAGE, needs="java"),
        Part("lint"),
        Part("stock-short", _STOCK, needs="stock"),
        Part("deployment-short", _PACKAGE, needs="java"),
        Part("crash-short", _PACKAGE),
        Part("c-variants", _PROGRAMS),
        Part("go-and-node", _PROGRAMS),
        Part("released", _PACKAGE, is_alone=True),
    ),
    "test-long": (
        Part("sanitize", needs="sanitize", on_disk=True),
        Part("workers", _PACKAGE, needs="java"),
        Part("installed-long"),
        Part("celery-suite", _PACKAGE, needs="redis"),
        Part("celery-oldest", _PACKAGE),
        Part("replication", _STOCK, needs="stock", on_disk=True),
        Part("compat", _STOCK, needs="stock"),
        Part("cluster", _STOCK, needs="stock"),
        Part("databases", _PACKAGE, needs="databases"),
        Part("fuzz", needs="fuzz"),
        Part("miri", needs="miri"),
        Part("soak"),
        Part("deployments", _PACKAGE, needs="java", on_disk=True),
        Part("failover", _PACKAGE, needs="java"),
        Part("mixed-versions", _PACKAGE),
        Part("spring-long", _PACKAGE, needs="java"),
        Part("deny"),
        Part("loom"),
        Part("without-cluster"),
        Part("address"),
        Part("fuzz-short"),
        Part("simulation", _PROGRAMS),
        Part("faults", _PROGRAMS),
        Part("powercut", _PROGRAMS),
        Part("model", _PROGRAMS),
        Part("crash", _PACKAGE),
        Part("differential", ("programs", "stock-judge"), needs="stock"),
        Part("bench-smoke", _PACKAGE, needs="java", on_disk=True),
        Part("sbom", _PACKAGE),
        Part("released-all", _PACKAGE, is_alone=True),
        Part("portable", ("venv",), is_alone=True),
        Part("leaks", _PROGRAMS, on_disk=True, is_alone=True),
    ),
}

# The other targets. They make or measure something, and belong to no tier.
COMMANDS = (
    *("quick", "demo", "build", "install", "dist", "doc", "clean"),
    *("fmt", "generated", "header", "abi", "counts-bless", "counted", "picture"),
    *("bench", "bench-quick", "bench-build", "peers"),
    *("bench-cluster", "bench-failover", "bench-outbox", "bench-steady", "bench-workers"),
    "growth",
)
