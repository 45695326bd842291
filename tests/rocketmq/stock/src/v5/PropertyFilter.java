/*
 * A filter with an SQL92 expression over properties, made like that of a broker.
 *
 * SPDX-License-Identifier: Apache-2.0
 */
package io.cairnlog.stock;

import java.nio.ByteBuffer;
import java.util.HashMap;
import java.util.Map;

import org.apache.rocketmq.common.message.MessageDecoder;
import org.apache.rocketmq.filter.FilterFactory;
import org.apache.rocketmq.filter.expression.EvaluationContext;
import org.apache.rocketmq.filter.expression.Expression;
import org.apache.rocketmq.store.ConsumeQueueExt;
import org.apache.rocketmq.store.MessageFilter;

/** Compiles and evaluates the expression with RocketMQ. Only the result true matches. */
final class PropertyFilter implements MessageFilter {
    private final Expression expression;

    PropertyFilter(String text) throws Exception {
        expression = FilterFactory.INSTANCE.get("SQL92").compile(text);
    }

    @Override
    public boolean isMatchedByConsumeQueue(Long tagsCode, ConsumeQueueExt.CqExtUnit unit) {
        return true;
    }

    @Override
    public boolean isMatchedByCommitLog(ByteBuffer record, Map<String, String> properties) {
        Map<String, String> decoded = MessageDecoder.decodeProperties(record);
        try {
            return Boolean.TRUE.equals(expression.evaluate(new Context(decoded)));
        } catch (Exception e) {
            // Like a broker, this leaves out a message for which the expression fails.
            return false;
        }
    }

    /** The properties, with the interface that the expression needs. */
    private static final class Context implements EvaluationContext {
        private final Map<String, String> properties;

        Context(Map<String, String> properties) {
            this.properties = properties == null ? Map.of() : properties;
        }

        @Override
        public Object get(String name) {
            return properties.get(name);
        }

        @Override
        public Map<String, Object> keyValues() {
            return new HashMap<>(properties);
        }
    }
}
