"""The files of index and queues under `max_total_bytes`."""

import pytest

from conftest import settle

LIMIT = 1 << 20
SMALL = {"segment_size_bytes": "64K", "max_message_size_bytes": "8K"}
USUAL_INDEX_BYTES = 420_000_040


def sizes(directory):
    return {path.stat().st_size for path in directory.rglob("*") if path.is_file()}


def key_of(number):
    """These keys are spread over the slots of the index."""
    return str(number * 2654435761 % 2**32)


def append(store, numbers):
    for number in numbers:
        store.append("t", bytes(200), keys=[key_of(number)])
    store.flush()
    settle(store)


@pytest.mark.parametrize("kind", [{}, {"shared": True}, {"preset": "jobs"}])
def test_new_files_fit_the_limit_unless_their_size_is_named(open_store, tmp_path, kind):
    with open_store(tmp_path / "fit", max_total_bytes=LIMIT, **SMALL, **kind) as store:
        append(store, [1])
    assert max(sizes(store.path / "index") | sizes(store.path / "consumequeue")) < LIMIT / 7
    named = {"max_index_num": 20_000_000, "max_hash_slot_num": 5_000_000}
    named |= {"consume_queue_file_size_bytes": 6_000_000}
    with open_store(tmp_path / "named", max_total_bytes=LIMIT, **SMALL, **kind, **named) as store:
        append(store, [1])
    assert sizes(store.path / "index") == {USUAL_INDEX_BYTES}
    assert sizes(store.path / "consumequeue") == {6_000_000}


@pytest.mark.needs_linux("sparse files")
@pytest.mark.parametrize(("count", "is_built_again"), [(10, False), (2000, True)])
def test_only_an_index_beyond_the_limit_is_built_again(open_store, count, is_built_again):
    with open_store(**SMALL) as store:
        append(store, range(count))
    with open_store(max_total_bytes=LIMIT, **SMALL) as store:
        store.append("another", "queue")
        assert all(store.query_key("t", key_of(number)) for number in range(count))
    (size,) = sizes(store.path / "index")
    assert (size < LIMIT) == is_built_again
    assert sizes(store.path / "consumequeue") == {6_000_000}


@pytest.mark.needs_linux("sparse files")
@pytest.mark.parametrize("is_opened_again", [False, True])
def test_an_open_store_leaves_an_index_file_that_outgrows_the_limit(open_store, is_opened_again):
    with open_store(**SMALL) as store:
        append(store, [0])
    store = open_store(max_total_bytes=LIMIT, **SMALL)
    append(store, range(1, 4000))
    store.remove_expired()
    append(store, [4000])
    assert store.query_key("t", key_of(3999)) and store.query_key("t", key_of(4000))
    if is_opened_again:
        store.close()
        assert open_store(max_total_bytes=LIMIT, **SMALL).query_key("t", key_of(3999))
    else:
        append(store, range(4001, 8000))
        store.remove_expired()
    (size,) = sizes(store.path / "index")
    assert size < LIMIT
