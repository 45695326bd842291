/*
 * RocketMQ's own producer and push consumer, as a program.
 *
 * SPDX-License-Identifier: Apache-2.0
 */
package io.cairnlog.stock;

import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;

import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageDecoder;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageRequestMode;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/**
 * Takes {@code WHAT NAME_SERVER TOPIC COUNT}. {@code send} sends samples, and {@code print} prints
 * each message as a line of JSON. {@code load}, {@code pull} and {@code pop} print how many
 * messages they have sent or consumed in a second, from the first one on.
 */
public final class Client {
    private static final int IN_FLIGHT = 256;
    private static final int BODY_BYTES = 1024;

    private final String nameServer;
    private final String topic;
    private final CountDownLatch left;
    private final AtomicLong begin = new AtomicLong();

    private Client(String[] arguments) {
        nameServer = arguments[1];
        topic = arguments[2];
        left = new CountDownLatch(Integer.parseInt(arguments[3]));
    }

    public static void main(String[] arguments) {
        try {
            new Client(arguments).run(arguments[0]);
            Runtime.getRuntime().halt(0);
        } catch (Exception failure) {
            failure.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }

    private void run(String what) throws Exception {
        long count = left.getCount();
        if (what.equals("send")) {
            sendSamples();
        } else if (what.equals("load")) {
            load();
        } else {
            consume(what.equals("pop"), what.equals("print") ? Client::print : message -> {});
        }
        if (!left.await(5, TimeUnit.MINUTES)) {
            throw new IllegalStateException(left.getCount() + " messages are missing");
        }
        System.out.println(Math.round(count * 1e9 / (System.nanoTime() - begin.get())));
    }

    private void countOne() {
        begin.compareAndSet(0, System.nanoTime());
        left.countDown();
    }

    private DefaultMQProducer producer() throws Exception {
        DefaultMQProducer producer = new DefaultMQProducer("stock");
        producer.setNamesrvAddr(nameServer);
        producer.setSendMsgTimeout(60_000);
        producer.setMqClientApiTimeout(60_000);
        producer.start();
        return producer;
    }

    private Message sample(String text) {
        Message message = new Message(topic, "red", "k1 k2", text.getBytes(StandardCharsets.UTF_8));
        message.putUserProperty("colour", "gr\u00fcn");
        return message;
    }

    /** The client compresses the long one. */
    private void sendSamples() throws Exception {
        DefaultMQProducer producer = producer();
        producer.send(sample("plain"));
        producer.send(sample("long ".repeat(2000)));
        producer.send(List.of(sample("first of a batch"), sample("second of a batch")));
        Message delayed = sample("delayed");
        delayed.setDelayTimeSec(1);
        producer.send(delayed);
    }

    private void load() throws Exception {
        DefaultMQProducer producer = producer();
        Semaphore room = new Semaphore(IN_FLIGHT);
        SendCallback done = new SendCallback() {
            @Override
            public void onSuccess(SendResult result) {
                room.release();
                countOne();
            }

            @Override
            public void onException(Throwable failure) {
                failure.printStackTrace();
                Runtime.getRuntime().halt(1);
            }
        };
        for (long unsent = left.getCount(); unsent > 0; unsent--) {
            room.acquire();
            producer.send(new Message(topic, new byte[BODY_BYTES]), done);
        }
    }

    private void consume(boolean pops, Consumer<MessageExt> each) throws Exception {
        String group = "stock" + ProcessHandle.current().pid();
        if (pops) {
            DefaultMQAdminExt admin = new DefaultMQAdminExt();
            admin.setNamesrvAddr(nameServer);
            admin.start();
            for (var broker : admin.examineTopicRouteInfo(topic).getBrokerDatas()) {
                String master = broker.selectBrokerAddr();
                admin.setMessageRequestMode(
                        master, topic, group, MessageRequestMode.POP, -1, 60_000);
            }
        }
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group);
        consumer.setNamesrvAddr(nameServer);
        consumer.setMqClientApiTimeout(60_000);
        consumer.setClientRebalance(!pops);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            messages.forEach(each.andThen(message -> countOne()));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
    }

    private static void print(MessageExt message) {
        Map<String, Object> fields = new TreeMap<>(message.getProperties());
        fields.put("body", new String(message.getBody(), StandardCharsets.UTF_8));
        fields.put("id", message.getMsgId());
        fields.put("unpacked", unpackedBodies(message));
        System.out.println(Json.of(fields));
    }

    static List<String> unpackedBodies(MessageExt message) {
        try {
            return unpack(message).stream()
                .map(item -> new String(item.getBody(), StandardCharsets.UTF_8))
                .toList();
        } catch (Exception failure) {
            throw new IllegalStateException(failure);
        }
    }

    static List<Message> unpack(MessageExt message) throws Exception {
        boolean isPack = "1".equals(message.getProperty("CAIRN_PACK"));
        return isPack ? MessageDecoder.decodeMessages(ByteBuffer.wrap(message.getBody()))
                      : List.of(message);
    }
}
