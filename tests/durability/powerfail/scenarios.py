"""The libraries, options and kinds of power failure that `make powerfail` tests.

SPDX-License-Identifier: Apache-2.0
"""

from dataclasses import dataclass

from durability.powerfail.machine import FILE_SYSTEMS, FileSystem

SMALL_LIBRARY = "cairnlog-lite"
FULL_LIBRARY = "cairnlog"
_WITHOUT_QUEUES = "consume_queue_enable=false"


@dataclass(frozen=True)
class Scenario:
    name: str
    library: str
    options: tuple[str, ...] = ()
    same_boot: bool = False
    """Only the disk loses its power. It is mounted again, and the boot id stays."""
    without_flush: bool = False
    """The load confirms messages without a flush. The check must find that some are lost."""
    with_tails: bool = False
    """Tails of the writer save their offsets, and must miss no message."""
    with_name: bool = False
    """So must a scan with a name in a reader, which also runs after a kill of the writer."""
    with_reader_tails: bool = False
    """So must the tails of such a reader. One saves an offset, and one a bookmark in SQLite."""

    @property
    def has_queues(self) -> bool:
        return self.library == FULL_LIBRARY and _WITHOUT_QUEUES not in self.options


_SYNC = ("flush_mode=sync", "segment_size_bytes=8M")
_POOL = ("transient_store_pool_enable=true", "transient_store_pool_size=2")
# With these, a load of a few seconds begins new files of each kind, and saves its group often.
_SMALL_FILES = (
    "segment_size_bytes=4M",
    "consume_queue_file_size_bytes=40000",
    "max_hash_slot_num=20000",
    "max_index_num=20000",
    "flush_consume_queue_interval_ms=200",
    "flush_consumer_offset_interval_ms=200",
)

SCENARIOS = (
    Scenario("log-without-flush", SMALL_LIBRARY, without_flush=True),
    Scenario("log-defaults", SMALL_LIBRARY),
    Scenario("log-sync", SMALL_LIBRARY, _SYNC),
    Scenario("log-pool", FULL_LIBRARY, (_WITHOUT_QUEUES, *_POOL, "segment_size_bytes=4M")),
    Scenario("log-same-boot", SMALL_LIBRARY, ("segment_size_bytes=8M",), same_boot=True),
    Scenario("queues-async", FULL_LIBRARY, _SMALL_FILES),
    Scenario("queues-sync", FULL_LIBRARY, _SYNC),
    Scenario("queues-same-boot", FULL_LIBRARY, _SMALL_FILES, same_boot=True),
    Scenario("queues-tails", FULL_LIBRARY, _SMALL_FILES, with_tails=True),
    Scenario("queues-reader", FULL_LIBRARY, _SMALL_FILES, with_reader_tails=True),
    Scenario("log-name", SMALL_LIBRARY, ("segment_size_bytes=4M",), with_name=True),
)

# Each scenario runs on each file system.
RUNS: dict[str, tuple[FileSystem, Scenario]] = {
    f"{file_system.name}-{scenario.name}": (file_system, scenario)
    for scenario in SCENARIOS
    for file_system in FILE_SYSTEMS
}
