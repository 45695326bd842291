/*
 * Runs a stock message store, without a broker, as master or slave.
 *
 * SPDX-License-Identifier: Apache-2.0
 */
package io.cairnlog.stock;

import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.LongAdder;

import org.apache.rocketmq.store.DefaultMessageStore;
import org.apache.rocketmq.store.PutMessageStatus;
import org.apache.rocketmq.store.config.BrokerRole;
import org.apache.rocketmq.store.config.FlushDiskType;
import org.apache.rocketmq.store.config.MessageStoreConfig;

/**
 * Opens the store {@code ROOT} with log files of {@code BYTES}, in the role {@code ROLE}, with the
 * replication port {@code PORT}. A slave copies from {@code MASTER}. {@code FLUSH} is the flush
 * type.
 * Input lines:
 *
 * <ul>
 *   <li>{@code append NAME COUNT}: appends messages with the bodies NAME-0, NAME-1 and so on.
 *       Returns those that were acknowledged, and how the others failed.
 *   <li>{@code measure THREADS MS BYTES}: appends as fast as possible, and counts.
 *   <li>{@code end}: returns the end of the log.
 * </ul>
 */
public final class Replica implements Conversation {
    private static final int QUEUES = 4;
    private static final InetSocketAddress HOST = new InetSocketAddress("127.0.0.1", 10911);

    private final DefaultMessageStore store;

    private Replica(String[] arguments) throws Exception {
        MessageStoreConfig config = new MessageStoreConfig();
        config.setStorePathRootDir(arguments[0]);
        config.setStorePathCommitLog(arguments[0] + "/commitlog");
        config.setMappedFileSizeCommitLog(Integer.parseInt(arguments[1]));
        config.setBrokerRole(BrokerRole.valueOf(arguments[2]));
        config.setHaListenPort(Integer.parseInt(arguments[3]));
        config.setFlushDiskType(FlushDiskType.valueOf(arguments[5]));
        config.setMaxHashSlotNum(1000);
        config.setMaxIndexNum(4000);
        config.setDiskMaxUsedSpaceRatio(95);
        Compat.configure(config);
        Compat.needCopies(config);
        store = Compat.newStore(config, Collections.emptyList());
        if (!store.load()) {
            throw new IllegalStateException("the store refuses to load " + arguments[0]);
        }
        store.start();
        if (!arguments[4].equals("-")) {
            store.updateHaMasterAddress(arguments[4]);
        }
    }

    @Override
    public Object answer(String[] words) throws Exception {
        switch (words[0]) {
            case "append":
                return append(words[1], Integer.parseInt(words[2]));
            case "measure":
                return measure(Integer.parseInt(words[1]), Long.parseLong(words[2]),
                    new byte[Integer.parseInt(words[3])]);
            case "end": return store.getMaxPhyOffset();
            default: throw new IllegalArgumentException(words[0]);
        }
    }

    private Map<String, List<String>> append(String name, int count) {
        List<String> acknowledged = new ArrayList<>();
        List<String> failures = new ArrayList<>();
        for (int number = 0; number < count; number++) {
            String body = name + "-" + number;
            byte[] bytes = body.getBytes(StandardCharsets.UTF_8);
            PutMessageStatus status = append(number % QUEUES, bytes);
            if (status == PutMessageStatus.PUT_OK) {
                acknowledged.add(body);
            } else {
                failures.add(status.toString());
            }
        }
        return Map.of("acknowledged", acknowledged, "failures", failures);
    }

    private long measure(int threads, long ms, byte[] body) throws InterruptedException {
        LongAdder appended = new LongAdder();
        long end = System.nanoTime() + ms * 1_000_000;
        Thread[] workers = new Thread[threads];
        for (int number = 0; number < threads; number++) {
            int queue = number % QUEUES;
            workers[number] = new Thread(() -> {
                while (System.nanoTime() < end) {
                    PutMessageStatus status = append(queue, body);
                    if (status != PutMessageStatus.PUT_OK) {
                        throw new IllegalStateException(status.toString());
                    }
                    appended.increment();
                }
            });
            workers[number].start();
        }
        for (Thread worker : workers) {
            worker.join();
        }
        return appended.sum();
    }

    /** Appends a message, and waits until it is on enough machines. */
    private PutMessageStatus append(int queue, byte[] body) {
        var message = Compat.newMessage();
        message.setTopic("orders");
        message.setQueueId(queue);
        message.setBody(body);
        message.setWaitStoreMsgOK(true);
        message.setBornTimestamp(System.currentTimeMillis());
        message.setBornHost(HOST);
        message.setStoreHost(HOST);
        return store.putMessage(message).getPutMessageStatus();
    }

    @Override
    public void shutdown() {
        store.shutdown();
    }

    /** Runs the store until the input ends. */
    public static void main(String[] arguments) {
        Conversation.hold(Replica::new, arguments, " ");
    }
}
