package io.cairnlog;

import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.stream.Collectors;

/**
 * The options of a consumer: its group, its topics, and how to consume. The defaults are
 * RocketMQ's, except in a store with {@link Preset#JOBS}. Joining the group checks the limits.
 */
public final class ConsumerOptions {
  private final String group;
  private final Map<String, Filter> subscriptions;
  private final Map<String, String> values;
  private final byte[] encoded;
  private final String text;

  private ConsumerOptions(Builder builder) {
    group = builder.group;
    subscriptions = new LinkedHashMap<>(builder.subscriptions);
    values = new LinkedHashMap<>(builder.values);
    encoded = builder.encode();
    text = builder.toString();
  }

  /**
   * Starts building options.
   *
   * @param group the name of the group: 1 to 255 ASCII letters, digits, {@code %}, {@code -},
   *     {@code _} and {@code |}
   */
  public static Builder builder(String group) {
    return new Builder(group);
  }

  /** Returns the name of the group. */
  public String group() {
    return group;
  }

  /** The request to join the group, in the format that groups.rs reads. */
  Set<String> topics() {
    return subscriptions.keySet();
  }

  /** Returns these options without rates. A new group begins with the first job by default. */
  ConsumerOptions forDraining() {
    Builder builder = new Builder(group).set("start_from", "first");
    builder.subscriptions.putAll(subscriptions);
    builder.values.putAll(values);
    builder.values.keySet().removeAll(Set.of("max_per_second", "group_rate"));
    return builder.build();
  }

  /** Returns these options with the usual visibility timeout, unless they have that option. */
  ConsumerOptions withTimeout() {
    Builder builder = new Builder(group).set("consume_timeout_ms", "15m");
    builder.subscriptions.putAll(subscriptions);
    builder.values.putAll(values);
    return builder.build();
  }

  byte[] toBytes() {
    return encoded;
  }

  @Override
  public String toString() {
    return text;
  }

  /** Builds {@link ConsumerOptions}. For one thread at a time. */
  public static final class Builder {
    private final String group;
    private final Map<String, Filter> subscriptions = new LinkedHashMap<>();
    private final Map<String, String> values = new LinkedHashMap<>();

    private Builder(String group) {
      this.group = Objects.requireNonNull(group, "group");
    }

    /**
     * Adds a topic, with all its messages.
     *
     * @param topic the topic, which need not exist yet
     */
    public Builder subscribe(String topic) {
      return subscribe(topic, Filter.all());
    }

    /**
     * Adds a topic, or sets another filter for it. At least one topic is required. Consumers of a
     * group can have different topics and filters: each message goes to one that wants it.
     *
     * @param topic the topic, which need not exist yet
     * @param filter a filter for its messages. Those that no consumer wants count as done
     */
    public Builder subscribe(String topic, Filter filter) {
      subscriptions.put(
          Objects.requireNonNull(topic, "topic"), Objects.requireNonNull(filter, "filter"));
      return this;
    }

    /**
     * Sets any option except the topics by its name. Joining the group checks the name and the
     * value.
     *
     * @param name the name, for example {@code max_per_second}
     * @param value the value. Counts and times have the units of {@link
     *     StoreOptions.Builder#set(String, String)}. {@code retry_delays} is a list of times with
     *     units, as in {@code 30s,5m,1h}
     */
    public Builder set(String name, String value) {
      values.put(Objects.requireNonNull(name, "name"), Objects.requireNonNull(value, "value"));
      return this;
    }

    /**
     * Sets an option that is a time, for example {@code consume_timeout_ms}.
     *
     * @param name the name, as for {@link #set(String, String)}
     * @param value the time, in whole milliseconds
     */
    public Builder set(String name, Duration value) {
      return set(name, value.toMillis() + "ms");
    }

    private Builder set(String name, Object value) {
      return set(name, Objects.requireNonNull(value, name).toString());
    }

    /**
     * Begins with the first message of a queue, if the group has no offset for it yet. Unlike the
     * default, this includes the jobs that were finished by a group that has left the topic.
     */
    public Builder startFromFirst() {
      return set("start_from", "first");
    }

    /**
     * Begins with the first message that is appended after the consumer has joined, if the group
     * has no offset for a queue yet. It skips all messages that are already there. This is the
     * default of a broadcasting consumer.
     */
    public Builder startFromLast() {
      return set("start_from", "last");
    }

    /**
     * Begins with the first message that was stored at or after a time, if the group has no offset
     * for a queue yet.
     *
     * @param time the time; it includes its millisecond
     */
    public Builder startFrom(Instant time) {
      return set("start_from", Wire.millisecond(time));
    }

    /**
     * Sets the visibility timeout: how long a message may stay unacknowledged. Like {@link
     * #consumeTimeoutMs}.
     *
     * @param timeout the time; zero for no limit
     */
    public Builder consumeTimeout(Duration timeout) {
      return consumeTimeoutMs(timeout.toMillis());
    }

    /**
     * Sets the backoff: the delay before each retry. With {@link ConsumeOrder#ORDERLY}, the whole
     * queue waits for so long.
     *
     * @param delays the first one follows the first failed attempt, and the last one also all later
     *     attempts; each at least 0 and at most 100 years. Without any, which is the default, the
     *     delays are those of RocketMQ, from 10 seconds to 2 hours
     */
    public Builder retryDelays(Duration... delays) {
      return set(
          "retry_delays",
          Arrays.stream(delays)
              .map(delay -> delay.toMillis() + "ms")
              .collect(Collectors.joining(",")));
    }

    /**
     * Sets the backoff of an orderly queue after a failed attempt, like {@link #suspendQueueMs}.
     *
     * @param pause the time, not negative
     */
    public Builder suspendQueue(Duration pause) {
      return suspendQueueMs(pause.toMillis());
    }

    /**
     * Makes the options.
     *
     * @throws CairnException {@link Status#INVALID_ARGUMENT} if a text is not valid Unicode (half
     *     of a surrogate pair)
     */
    public ConsumerOptions build() {
      return new ConsumerOptions(this);
    }

    private byte[] encode() {
      Wire.Writer writer = new Wire.Writer();
      writer.putText(group).putInt(subscriptions.size());
      subscriptions.forEach((topic, filter) -> filter.write(writer.putText(topic)));
      writer.putInt(values.size());
      values.forEach((name, value) -> writer.putText(name).putText(value));
      return writer.toBytes();
    }

    @Override
    public String toString() {
      return String.format(
          "ConsumerOptions[group=%s, subscriptions=%s, mode=%s, order=%s]",
          group,
          subscriptions,
          nameOfMode("mode", ConsumeMode.CLUSTERING),
          nameOfMode("order", ConsumeOrder.CONCURRENT));
    }

    private String nameOfMode(String option, Enum<?> unset) {
      return values.getOrDefault(option, unset.name()).trim().toUpperCase(Locale.ROOT);
    }

    // The rest is written by `make generated`.

    /**
     * Which consumers of the group get a message: one of them ({@code clustering}), or all ({@code
     * broadcasting}). With {@code broadcasting} the store keeps no queue offsets, and does not
     * retry. Clustering or broadcasting; default clustering.
     */
    public Builder mode(ConsumeMode value) {
      return set("mode", value);
    }

    /**
     * Whether the consumer gets several messages of one queue at the same time. With {@code
     * orderly} it gets more only when the previous ones are acknowledged. Concurrent or orderly;
     * default concurrent.
     */
    public Builder order(ConsumeOrder value) {
      return set("order", value);
    }

    /**
     * The name of the group whose place this one takes. For each topic that is new to this group,
     * the other one leaves the topic, and this one begins with its unfinished jobs. Default none.
     */
    public Builder replaces(String value) {
      return set("replaces", value);
    }

    /**
     * The name of a group whose work this one continues. For each topic that is new to this group,
     * it begins with the unfinished jobs of the other one, which keeps the topic and all its jobs.
     * Default none.
     */
    public Builder continues(String value) {
      return set("continues", value);
    }

    /**
     * Lets the consumer read all queues of its topics, so that it never idles while a message is
     * ready. Otherwise the consumers of a group divide the queues. The preset {@code jobs} turns it
     * on. Default false.
     */
    public Builder competing(boolean value) {
      return set("competing", value);
    }

    /**
     * Messages wait for each filter that their group has had. The group forgets the one with this
     * text, as the log names it, for the consumer's topics. Default none.
     */
    public Builder forgetFilter(String value) {
      return set("forget_filter", value);
    }

    /**
     * How many messages one poll returns at most, whatever the program asks for. 0 means no limit.
     * The preset {@code jobs} chooses 1, except for listeners. Default 0.
     */
    public Builder maxPerPoll(int value) {
      return set("max_per_poll", value);
    }

    /**
     * How many messages a fast consumer that polls for one at a time prefetches from the leader of
     * a shared store. They stay ready for others until it starts them. 0 means none. The preset
     * {@code jobs} chooses 32. At most 32; default 0.
     */
    public Builder prefetch(int value) {
      return set("prefetch", value);
    }

    /**
     * How many unacknowledged messages of one queue the consumer can have. At least 1; default
     * 1000.
     */
    public Builder maxInHand(int value) {
      return set("max_in_hand", value);
    }

    /**
     * How many unacknowledged messages the consumer can have in all its queues together. The
     * threads of a listener share this limit. 0 means no limit. Default 0.
     */
    public Builder maxInFlight(int value) {
      return set("max_in_flight", value);
    }

    /**
     * The consumer's rate limit, in messages in any second. It gets the others later. 0 means no
     * limit. Default 0.
     */
    public Builder maxPerSecond(int value) {
      return set("max_per_second", value);
    }

    /**
     * How many unacknowledged messages all consumers of the group can have together, in all
     * processes. The lowest limit of the present consumers counts. 0 means no limit. Default 0.
     */
    public Builder groupMaxInFlight(int value) {
      return set("group_max_in_flight", value);
    }

    /**
     * How many jobs with the same first key the group runs at once, in all processes together. Jobs
     * without a key have no limit. The lowest limit of the present consumers counts. 0 means no
     * limit. Default 0.
     */
    public Builder keyMaxInFlight(int value) {
      return set("key_max_in_flight", value);
    }

    /**
     * Like {@code key_max_in_flight}, for single topics, as in {@code mails=2,texts=1}. The jobs of
     * such a topic have only this limit, and count only among themselves. Topics with limits of at
     * least 1; default none.
     */
    public Builder topicKeyMaxInFlight(String value) {
      return set("topic_key_max_in_flight", value);
    }

    /**
     * The rate limit of the whole group, in messages per sliding window, as in {@code 10/m} or
     * {@code 5/30s}. The lowest rate of the present consumers counts. Empty means no limit. At
     * least 1 in 1 ms to 100 years; default none.
     */
    public Builder groupRate(String value) {
      return set("group_rate", value);
    }

    /**
     * The visibility timeout: after it, an unacknowledged message is redelivered, and an inactive
     * consumer loses its queues. For a listener this is a failed attempt; {@code orderly} listeners
     * are exempt. 0 means no limit. Unless you name it, a job that is being worked on keeps its
     * lease. Default 900000 ms.
     */
    public Builder consumeTimeoutMs(long value) {
      return set("consume_timeout_ms", value);
    }

    /**
     * Extends the visibility timeout of the consumer's messages for as long as its process runs.
     * Default false.
     */
    public Builder autoExtend(boolean value) {
      return set("auto_extend", value);
    }

    /**
     * After how many crashes or timeouts a message becomes a dead letter. Both the death of the
     * process that has it and the end of its visibility timeout count. 0 means no limit. An {@code
     * orderly} or broadcasting consumer has a limit only if you name one. 0, or 2 to 10000; default
     * 5.
     */
    public Builder maxCrashes(int value) {
      return set("max_crashes", value);
    }

    /**
     * How many retries a message gets before it goes to the dead-letter topic, {@code %DLQ%}
     * followed by the group's name. -1 means 16, and with {@code orderly} no limit. -1 or more;
     * default -1.
     */
    public Builder maxReconsumeTimes(int value) {
      return set("max_reconsume_times", value);
    }

    /**
     * Jitter: lengthens each backoff delay by a random amount, at most by this percentage. At most
     * 100; default 0.
     */
    public Builder retryJitterPerCent(int value) {
      return set("retry_jitter_per_cent", value);
    }

    /**
     * The backoff of an {@code orderly} queue before a retry, if there are no {@code retry_delays}.
     * At most 100 years; default 1000 ms.
     */
    public Builder suspendQueueMs(long value) {
      return set("suspend_queue_ms", value);
    }

    /**
     * For how long the store keeps the results that this consumer stores. 1 ms to 100 years;
     * default 86400000 ms.
     */
    public Builder resultTtlMs(long value) {
      return set("result_ttl_ms", value);
    }
  }
}
