/*
 * The code that differs between RocketMQ releases, for 4.9.
 *
 * SPDX-License-Identifier: Apache-2.0
 */
package io.cairnlog.stock;

import java.io.IOException;
import java.lang.reflect.Field;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentMap;
import java.util.concurrent.atomic.AtomicBoolean;

import org.apache.rocketmq.common.BrokerConfig;
import org.apache.rocketmq.common.filter.FilterAPI;
import org.apache.rocketmq.store.ConsumeQueue;
import org.apache.rocketmq.store.DefaultMessageFilter;
import org.apache.rocketmq.store.DefaultMessageStore;
import org.apache.rocketmq.store.DispatchRequest;
import org.apache.rocketmq.store.MessageExtBrokerInner;
import org.apache.rocketmq.store.MessageFilter;
import org.apache.rocketmq.store.SelectMappedBufferResult;
import org.apache.rocketmq.store.config.MessageStoreConfig;
import org.apache.rocketmq.store.schedule.ScheduleMessageService;
import org.apache.rocketmq.store.stats.BrokerStatsManager;

/** Calls whose names or arguments differ between releases. */
final class Compat {
    private Compat() {
    }

    static DefaultMessageStore newStore(MessageStoreConfig config, List<String> batchTopics)
        throws IOException {
        if (!batchTopics.isEmpty()) {
            throw new UnsupportedOperationException("4.9 has no batch queues");
        }
        BrokerConfig broker = new BrokerConfig();
        broker.setBrokerName("judge");
        return new DefaultMessageStore(config, new BrokerStatsManager("judge", false),
            (topic, queueId, offset, tags, time, bitmap, properties) -> { }, broker);
    }

    /** Lets an append wait for a slave, as 4.9 always does in the role SYNC_MASTER. */
    static void needCopies(MessageStoreConfig config) {
    }

    static MessageExtBrokerInner newMessage() {
        return new MessageExtBrokerInner();
    }

    static void configure(MessageStoreConfig config) {
    }

    static void verifyPropertyCrc(MessageStoreConfig config) {
        throw new UnsupportedOperationException("4.9 has no property CRC");
    }

    /**
     * Prevents the delivery of delayed messages. The 4.9 store would deliver due messages and so
     * append to the log that the judge inspects. If the service is marked as started, its start
     * does nothing.
     */
    static void beforeStart(DefaultMessageStore store) throws Exception {
        ScheduleMessageService service = store.getScheduleMessageService();
        Field started = ScheduleMessageService.class.getDeclaredField("started");
        started.setAccessible(true);
        ((AtomicBoolean) started.get(service)).set(true);
    }

    static DispatchRequest check(DefaultMessageStore store, ByteBuffer record) {
        return store.getCommitLog().checkMessageAndReturnSize(record, true, true);
    }

    /** The queues in the store's own table: topic, queue id, and {min offset, max offset}. */
    static Map<String, Map<Integer, long[]>> queues(DefaultMessageStore store) {
        Map<String, Map<Integer, long[]>> all = new TreeMap<>();
        for (Map.Entry<String, ConcurrentMap<Integer, ConsumeQueue>> topic
            : store.getConsumeQueueTable().entrySet()) {
            Map<Integer, long[]> ids = new TreeMap<>();
            for (Map.Entry<Integer, ConsumeQueue> queue : topic.getValue().entrySet()) {
                ids.put(queue.getKey(), new long[] {
                    queue.getValue().getMinOffsetInQueue(),
                    queue.getValue().getMaxOffsetInQueue()});
            }
            all.put(topic.getKey(), ids);
        }
        return all;
    }

    /** {physical offset, size, tags code} of one unit, or null if the queue does not have it. */
    static long[] unit(DefaultMessageStore store, String topic, int queueId, long index) {
        ConcurrentMap<Integer, ConsumeQueue> ids = store.getConsumeQueueTable().get(topic);
        ConsumeQueue queue = ids == null ? null : ids.get(queueId);
        if (queue == null || index < queue.getMinOffsetInQueue()
            || index >= queue.getMaxOffsetInQueue()) {
            return null;
        }
        SelectMappedBufferResult found = queue.getIndexBuffer(index);
        if (found == null) {
            return null;
        }
        try {
            return new long[] {found.getByteBuffer().getLong(), found.getByteBuffer().getInt(),
                found.getByteBuffer().getLong()};
        } finally {
            found.release();
        }
    }

    static MessageFilter tagFilter(String topic, String expression) throws Exception {
        return new DefaultMessageFilter(FilterAPI.buildSubscriptionData(topic, expression));
    }

    static MessageFilter propertyFilter(String expression) {
        throw new UnsupportedOperationException("Maven has no SQL filter of 4.9.8");
    }

    /**
     * Always null. 4.9 chooses the queue file by its modification time and returns the nearest
     * message. In a copy, this time depends on when the file was copied.
     */
    static Long offsetAtTime(DefaultMessageStore store, String topic, int queueId, long time,
        String boundary) {
        return null;
    }
}
