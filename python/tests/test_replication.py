"""Replication without other machines; tests/rocketmq/replication has pairs of them."""

import pytest

import cairnlog
from conftest import OpenStore


def test_a_store_without_a_role(open_store: OpenStore) -> None:
    store = open_store()
    appended = store.append("orders", b"20 pears")
    status = store.replication_status()
    assert (status.role, status.peers, status.failure) == ("none", [], None)
    assert status.end == appended.end_offset
    with store.open_reader(store.path) as reader:
        assert reader.replication_status() is None
    with pytest.raises(cairnlog.InvalidArgumentError, match="not a slave"):
        store.promote()
    with pytest.raises(cairnlog.InvalidArgumentError, match=r"no such role.*leader"):
        store.promote("leader")
    with pytest.raises(cairnlog.InvalidArgumentError, match="async_master or sync_master"):
        store.promote(role="slave")


def test_a_slave_needs_its_master(open_store: OpenStore) -> None:
    with pytest.raises(cairnlog.InvalidArgumentError, match="ha_master_address"):
        open_store(role="slave")
    with pytest.raises(cairnlog.InvalidArgumentError, match="host and a port"):
        open_store(role="slave", ha_master_address="10.0.0.1")


def test_a_stock_slave_has_a_port(open_store: OpenStore) -> None:
    with pytest.raises(cairnlog.InvalidArgumentError, match=r"stock_slave_address.*and a port"):
        open_store(stock_slave_address="127.0.0.1")
