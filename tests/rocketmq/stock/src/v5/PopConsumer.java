/*
 * Consumes with POP, as the 5.x clients do: the broker decides who gets which message.
 *
 * SPDX-License-Identifier: Apache-2.0
 */
package io.cairnlog.stock;

import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.AckCallback;
import org.apache.rocketmq.client.consumer.AckResult;
import org.apache.rocketmq.client.consumer.PopCallback;
import org.apache.rocketmq.client.consumer.PopResult;
import org.apache.rocketmq.client.impl.MQClientAPIImpl;
import org.apache.rocketmq.common.constant.ConsumeInitMode;
import org.apache.rocketmq.common.message.MessageConst;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.remoting.netty.NettyClientConfig;
import org.apache.rocketmq.remoting.protocol.header.AckMessageRequestHeader;
import org.apache.rocketmq.remoting.protocol.header.ExtraInfoUtil;
import org.apache.rocketmq.remoting.protocol.header.PopMessageRequestHeader;

/** A client that pops messages and acknowledges them. */
final class PopConsumer {
    private static final long LIMIT_MS = 120_000;

    private final MQClientAPIImpl client =
        new MQClientAPIImpl(new NettyClientConfig(), null, null, new ClientConfig());
    private final String broker;
    private final String address;

    PopConsumer(String broker, String address) {
        this.broker = broker;
        this.address = address;
        client.start();
    }

    /**
     * Takes {@code count} messages, or fewer if they do not arrive in time. Acknowledges all but
     * those with the bodies {@code kept}.
     */
    List<MessageExt> pop(String group, String topic, int count, long waitMs, long invisibleMs,
        List<String> kept) throws Exception {
        List<MessageExt> popped = new ArrayList<>();
        long until = System.currentTimeMillis() + waitMs;
        while (popped.size() < count && System.currentTimeMillis() < until) {
            PopMessageRequestHeader header = new PopMessageRequestHeader();
            header.setConsumerGroup(group);
            header.setTopic(topic);
            header.setQueueId(-1);
            header.setMaxMsgNums(count - popped.size());
            header.setInvisibleTime(invisibleMs);
            header.setPollTime(1000);
            header.setBornTime(System.currentTimeMillis());
            header.setInitMode(ConsumeInitMode.MIN);
            header.setExpType("TAG");
            header.setExp("*");
            Answer<PopResult> answer = new Answer<>();
            client.popMessageAsync(broker, address, header, LIMIT_MS, answer);
            List<MessageExt> found = answer.get(LIMIT_MS, TimeUnit.MILLISECONDS).getMsgFoundList();
            for (MessageExt message : found == null ? List.<MessageExt>of() : found) {
                popped.add(message);
                if (!kept.contains(new String(message.getBody(), StandardCharsets.UTF_8))) {
                    acknowledge(group, message);
                }
            }
        }
        return popped;
    }

    private void acknowledge(String group, MessageExt message) throws Exception {
        String handle = message.getProperty(MessageConst.PROPERTY_POP_CK);
        String[] parts = ExtraInfoUtil.split(handle);
        AckMessageRequestHeader header = new AckMessageRequestHeader();
        header.setConsumerGroup(group);
        header.setTopic(ExtraInfoUtil.getRealTopic(parts, message.getTopic(), group));
        header.setQueueId(ExtraInfoUtil.getQueueId(parts));
        header.setOffset(ExtraInfoUtil.getQueueOffset(parts));
        header.setExtraInfo(handle);
        Answer<AckResult> answer = new Answer<>();
        client.ackMessageAsync(address, LIMIT_MS, answer, header);
        answer.get(LIMIT_MS, TimeUnit.MILLISECONDS);
    }

    void shutdown() {
        client.shutdown();
    }

    /** The result of one request. */
    private static final class Answer<T> extends CompletableFuture<T>
        implements PopCallback, AckCallback {
        @Override
        public void onSuccess(PopResult result) {
            succeed(result);
        }

        @Override
        public void onSuccess(AckResult result) {
            succeed(result);
        }

        @SuppressWarnings("unchecked")
        private void succeed(Object result) {
            complete((T) result);
        }

        @Override
        public void onException(Throwable error) {
            completeExceptionally(error);
        }
    }
}
