"""The package reads each field of the stores that RocketMQ wrote, as their manifests have it."""

import hashlib
import json
import shutil
from pathlib import Path
from typing import Any

import pytest

import cairnlog
from conftest import LONG, OpenStore, stored_body, stored_sys_flag

FIXTURES = Path(__file__).parents[2] / "tests" / "fixtures"
UNDAMAGED = (
    *("v498-basic", "v498-empty", "v498-features", "v498-running"),
    *("v533-basic", "v533-empty", "v533-features", "v533-propcrc", "v533-running"),
)
# RocketMQ shows these properties to consumers, and cairnlog does not.
HIDDEN_PROPERTIES = ("__CRC32#", "DELAY", "WAIT")


def signed(number: int) -> int:
    """Returns the number as a signed integer of 32 bits."""
    return (number & 0xFFFFFFFF) - ((number & 0x80000000) << 1)


def fields(message: cairnlog.MessageView) -> dict[str, Any]:
    """Returns the fields of a message under the names that the manifests use."""
    return {
        "physical_offset": message.physical_offset,
        "total_size": message.size_bytes,
        "magic": signed(message.magic),
        "queue_id": message.queue_id,
        "flag": message.flag,
        "queue_offset": message.queue_offset,
        "sys_flag": stored_sys_flag(message),
        "born_timestamp": message.born_timestamp_ms,
        "store_timestamp": message.store_timestamp_ms,
        "reconsume_times": message.reconsume_times,
        "prepared_transaction_offset": message.prepared_transaction_offset,
        "body_length": len(stored_body(message)),
        "body_crc32": message.body_crc,
        "body_sha256": hashlib.sha256(stored_body(message)).hexdigest(),
        "topic": message.topic,
        "properties": message.properties,
    }


@pytest.mark.parametrize("name", UNDAMAGED)
def test_every_record_equals_its_manifest(
    open_store: OpenStore, directory: Path, name: str
) -> None:
    manifest = json.loads((FIXTURES / name / "manifest.json").read_text())
    shutil.copytree(FIXTURES / name / "store", directory)
    # Otherwise the store delivers delayed messages, which the manifest does not have.
    store = open_store(schedule_enable=False)
    if manifest["records"]:
        assert store.segment_size_bytes == manifest["config"]["mappedFileSizeCommitLog"]
    stored = store.read_log(store.min_offset, max_messages=len(manifest["records"]) + 1)
    for message, record in zip(stored, manifest["records"], strict=True):
        for hidden in HIDDEN_PROPERTIES:
            record["properties"].pop(hidden, None)
        found = fields(message)
        assert found == {key: record[key] for key in found}
        if "." in record["born_host"]:
            address, port = message.born_host
            assert f"{address}:{port}" == record["born_host"]
    assert store.max_offset == manifest["max_phy_offset"]
    assert store.wait_dispatched(store.max_offset, LONG)
    for queue in manifest["queues"]:
        if queue["max_offset"]:
            offsets = store.queue_range(queue["topic"], queue["queue_id"])
            assert offsets is not None
            assert (offsets.first, offsets.next) == (queue["min_offset"], queue["max_offset"])
