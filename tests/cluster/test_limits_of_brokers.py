"""Messages that a broker accepts one by one are also stored if a program appends many at a time.

SPDX-License-Identifier: Apache-2.0
"""

import pytest

import cairnlog
from rocketmq.stock_broker import BROKER_RELEASES
from servers import Cluster

LIMITS = {"message": {"maxMessageSize": 64 << 10}, "file": {"mappedFileSizeCommitLog": 256 << 10}}


@pytest.mark.parametrize("release", BROKER_RELEASES)
@pytest.mark.parametrize("limit", LIMITS)
def test_requests_shrink_until_the_broker_takes_them(release, limit, tmp_path):
    texts = [f"{number:1000}" for number in range(2000)]
    messages = [cairnlog.Message("events", text) for text in texts]
    with Cluster(tmp_path, release) as cluster:
        cluster.add_broker("a", **LIMITS[limit])
        cluster.wait_for_masters(1)
        with cluster.open() as store:
            results = store.append_many(messages[:1000])
            assert [result.queue_offset for result in results] == list(range(1000))
            # This one is refused first, and must not cancel the earlier ones.
            too_late = cairnlog.Message("events", "late", delay="400d")
            with pytest.raises(cairnlog.Error, match="max delay"):
                store.append_many([*messages[1000:], too_late])
            store.wait_dispatched(0, 60)
            assert [message.text() for message in store.tail("events", 0, timeout=1)] == texts
