"""The three tiers of tests, and the targets of the Makefile that each one runs.

tests/harness/run.py runs a tier. tests/project/test_tiers.py checks that no target and no test is
forgotten.

SPDX-License-Identifier: Apache-2.0
"""

from dataclasses import dataclass, replace

from languages.hosts import runtimes


@dataclass(frozen=True)
class Part:
    """A target of the Makefile, or one piece of a target that takes long."""

    name: str
    """`TARGET`, or `TARGET.PIECE`, which runs as `make TARGET PIECE=...`."""
    after: tuple[str, ...] = ()
    """The builds that must be complete before it starts."""
    size: tuple[str, ...] = ()
    """The variables that the tier sets for make, such as `ALL=1`."""
    needs: tuple[str, ...] = ()
    """If one of these is missing, the part is left out. See `missing` in tests/harness/run.py."""
    on_disk: bool = False
    """Keeps temporary files on the disk. Other parts keep them in memory if there is room."""
    is_alone: bool = False
    """Runs beside no other part. It needs so much of the machine that time limits would pass."""
    is_isolated: bool = False
    """Writes only temporary files, so it can run beside other pieces of its target."""

    @property
    def target(self) -> str:
        return self.name.partition(".")[0]

    @property
    def arguments(self) -> list[str]:
        """The arguments with which make runs this part."""
        piece = self.name.partition(".")[2]
        chosen = [f"PIECE={piece}"] if piece else []
        return [self.target, *chosen, *self.size]

    def in_pieces(self, *pieces: str) -> list[Part]:
        return [replace(self, name=f"{self.name}.{piece}") for piece in pieces]


# A tier starts the builds that its parts need, in this order. Those that download come first, so
# that they overlap with the compiler.
BUILDS = (
    Part("venv"),
    Part("stock-judge"),
    Part("programs"),
    Part("python-package", ("venv", "programs")),
)

_PROGRAMS = ("programs",)
_PACKAGE = ("venv", "programs", "python-package")
_STOCK = (*_PACKAGE, "stock-judge")
_ALL = ("ALL=1",)
_HOSTS = [f"hosts.{piece}" for piece in runtimes.PIECES]

# In each tier, the slowest parts start first.
TIERS: dict[str, tuple[Part, ...]] = {
    "test": (
        Part("rust.product", _PROGRAMS),
        *Part("python", _PACKAGE, is_isolated=True).in_pieces("a-e", "f-s", "t-z"),
        Part("languages.java", _PACKAGE, needs=("java",), is_isolated=True),
        Part("languages.others", _PACKAGE, is_isolated=True),
    ),
    "check": (
        Part("rust.others", _PROGRAMS),
        Part("lint"),
        Part("java", _PROGRAMS, needs=("java",)),
        Part("project", _PACKAGE),
        Part("released.stores", _PACKAGE, is_isolated=True),
        Part("python.others", _PACKAGE),
        Part("c", _PROGRAMS),
        Part("released.programs", _PACKAGE, needs=("java",), is_isolated=True),
        Part("languages.scans", _PACKAGE, needs=("java",)),
        Part("first-steps", _PACKAGE, needs=("java",)),
        Part("system-calls", _PACKAGE, needs=("strace",), on_disk=True),
        Part("python-types", _PACKAGE),
        Part("crash", _PACKAGE, size=("KILLS=40",)),
    ),
    # By default, each of these parts should take at most ten minutes on two cores, without its
    # build. Make a part that takes longer smaller, or divide it into pieces.
    "test-long": (
        *Part("sanitize", ("venv",), needs=("sanitize",)).in_pieces(
            "address-rust",
            "address-store",
            "address-tool",
            "address-c",
            "address-python",
            "thread-rust",
            "thread-store",
            "thread-tool",
            "thread-c",
            "thread-python",
        ),
        *Part("cluster", _STOCK, needs=("stock",)).in_pieces(
            "workload-550",
            "workload-533",
            "roles-550",
            "roles-533",
            "two-masters",
            "retries",
            "handover",
            "handover-history",
            "outages",
            "relay-outages",
            "access",
            "frameworks",
        ),
        *Part("workers", _PACKAGE, needs=("java",)).in_pieces(
            "crashes", "full-disk-crashes", "full-disk"
        ),
        Part("installed", ("venv",), size=_ALL, needs=("java",)),
        *(Part(name, _PACKAGE, needs=(name,), on_disk=True) for name in _HOSTS),
        Part("fuzz"),
        Part("soak", _PROGRAMS),
        *Part("compat", _STOCK, needs=("stock",)).in_pieces("handover", "brokers", "stores"),
        Part("compat.frames", _STOCK, needs=("stock", "compressors")),
        Part("compat.languages", _STOCK, needs=("stock",), on_disk=True),
        *Part("replication", _STOCK, needs=("stock",), on_disk=True).in_pieces(
            "faults", "brokers", "small-disks"
        ),
        Part("databases", _PACKAGE, needs=("databases", "java")),
        Part("rust", _PROGRAMS, size=_ALL),
        Part("simulation", _PROGRAMS),
        Part("deployments", _PACKAGE, needs=("java",), on_disk=True),
        Part("failover", _PACKAGE, needs=("java",)),
        Part("released.programs", _PACKAGE, size=_ALL, needs=("java",)),
        *Part("spring", _PACKAGE, needs=("java",)).in_pieces("boot-3", "boot-4"),
        Part("counts", needs=("valgrind",)),
        Part("cross"),
        Part("site", _PROGRAMS, needs=("java", "chromium", "doxygen")),
        Part("browser", _PACKAGE, needs=("chromium",)),
        Part("frameworks", _PACKAGE),
        Part("webhooks", _PACKAGE),
        Part("python-tool", _PACKAGE),
        Part("celery-oldest", _PACKAGE),
        Part("data-frames", _PACKAGE),
        Part("loom"),
        Part("without-cluster"),
        Part("faults", _PACKAGE, on_disk=True),
        Part("powercut", _PROGRAMS),
        Part("powerfail", _PROGRAMS, needs=("powerfail",)),
        Part("model", _PROGRAMS),
        Part("damage", _PROGRAMS),
        Part("space", _PROGRAMS),
        Part("crash", _PACKAGE),
        Part("differential", ("programs", "stock-judge"), needs=("stock",)),
        Part("c", _PROGRAMS, size=_ALL),
        Part("go-and-node", _PROGRAMS, needs=("go", "node")),
        Part("bench-smoke", _PACKAGE, needs=("java",), on_disk=True),
        Part("deny"),
        Part("sbom", _PACKAGE),
        *Part("cluster", _STOCK, needs=("stock",), is_alone=True).in_pieces(
            "bad-days-550", "bad-days-533"
        ),
        *Part("portable", ("venv",), is_alone=True).in_pieces("rust", "python"),
        Part("leaks", _PROGRAMS, on_disk=True, is_alone=True),
    ),
}

# The variables that change how much a part tests. A part that has passed with other values of
# them runs again.
PARAMETERS = (
    "ALL",
    "CAIRNLOG_CLUSTERS",
    "CAIRNLOG_FAULTS_ONLY",
    "CAIRNLOG_KILLS",
    "CAIRNLOG_POWERCUT_CUT",
    "CAIRNLOG_TEST_SYSTEM",
    "CUTS",
    "EVENTS",
    "FIRST",
    "JOBS",
    "KILLS",
    "KINDS",
    "LANGUAGES",
    "LONG_AGO",
    "LOOM_MAX_PREEMPTIONS",
    "MINUTES",
    "NAME",
    "NAMES",
    "ONLY",
    "OPTIMIZED",
    "PIECE",
    "REPEAT",
    "REUSE",
    "ROUNDS",
    "SECONDS",
    "SEEDS",
    "STATES",
    "STORE",
    "STORES",
    "SURVEY",
    "TARGET",
)

# The other targets, which belong to no tier.
COMMANDS = (
    # It lists the common targets.
    "help",
    # They make something.
    *("build", "install", "install-lite", "dist", "doc", "clean", "peers", "counted"),
    *("fmt", "generated", "header", "abi", "counts-bless", "picture"),
    # They measure something.
    *("bench", "growth"),
    # They test something. `miri` needs a nightly compiler, and `celery-suite` takes too long.
    *("quick", "demo", "miri", "celery-suite"),
)
