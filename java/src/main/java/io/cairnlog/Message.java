package io.cairnlog;

import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Objects;

/**
 * A message to append. You can append the same one several times.
 *
 * <p>The body is not copied. Do not change it before the append returns.
 *
 * <p>A body has 1 byte to 4 MiB, unless you raise {@code max_message_size_bytes}. The properties,
 * the tag and the keys have at most 32,767 bytes together.
 */
public final class Message {
  /** Lets the store choose the queue. The native library knows this number. */
  static final int ANY_QUEUE = Integer.MIN_VALUE;

  /** Messages without a body, whose encoded fields later ones of their topic share. */
  private static final Message[] EMPTY = new Message[64];

  private static final byte[] NO_BODY = {};

  private final String topic;
  private final int queueId;

  /** The body, unless that is an {@link #array}. */
  private final @Nullable ByteBuffer buffer;

  /** The body, if the program has given an array or a text. */
  private final byte @Nullable [] array;

  /** Whether {@link #of} has made the message, so that it has only a topic and a body. */
  private final boolean isPlain;

  /** Everything except the body, encoded for the engine. */
  private final byte[] head;

  private final boolean waitStoreOk;

  private Message(Builder builder) {
    topic = builder.topic;
    queueId = builder.queueId;
    buffer = builder.buffer;
    array = builder.array;
    isPlain = false;
    head = builder.encodeHead();
    waitStoreOk = builder.waitStoreOk;
  }

  private Message(Message empty, @Nullable ByteBuffer buffer, byte @Nullable [] array) {
    topic = empty.topic;
    queueId = empty.queueId;
    this.buffer = buffer;
    this.array = array;
    isPlain = true;
    head = empty.head;
    waitStoreOk = empty.waitStoreOk;
  }

  private Message(Message like, int queueId) {
    topic = like.topic;
    this.queueId = queueId;
    buffer = like.buffer;
    array = like.array;
    isPlain = false;
    head = like.head.clone();
    waitStoreOk = like.waitStoreOk;
    Wire.reader(head).putInt(queueId);
  }

  /** Returns this message. If it names no queue, it gets that of the other one. */
  Message orInQueueOf(Message other) {
    boolean adopts = queueId == ANY_QUEUE && other.queueId != ANY_QUEUE;
    return adopts ? new Message(this, other.queueId) : this;
  }

  /** Returns what messages share if their caller has named nothing. There is at least one. */
  static Message sharedBy(List<Message> messages) {
    String topic = messages.getFirst().topic;
    boolean waits = messages.stream().anyMatch(message -> message.waitStoreOk);
    return waits ? empty(topic) : builder(topic).waitStoreOk(false).build();
  }

  /** Whether the other message differs at most in its body. */
  boolean hasFieldsOf(Message other) {
    return Arrays.equals(head, other.head);
  }

  /** Returns the body if it is an array, and the message has no other fields. */
  byte @Nullable [] plainBody() {
    return isPlain ? array : null;
  }

  void copyBody(byte[] to, int index) {
    if (buffer == null) {
      System.arraycopy(array, 0, to, index, array.length);
    } else {
      buffer.get(0, to, index, buffer.limit());
    }
  }

  int bodyBytes() {
    return buffer == null ? array.length : buffer.limit();
  }

  private static Message plain(String topic, byte[] body) {
    return new Message(empty(topic), null, Objects.requireNonNull(body, "body"));
  }

  private static Message empty(String topic) {
    int place = Objects.requireNonNull(topic, "topic").hashCode() & EMPTY.length - 1;
    Message empty = EMPTY[place];
    if (empty == null || !empty.topic.equals(topic)) {
      empty = EMPTY[place] = builder(topic).build();
    }
    return empty;
  }

  /**
   * Starts building a message.
   *
   * @param topic the topic: 1 to 255 ASCII letters, digits, {@code %}, {@code -}, {@code _} and
   *     {@code |}
   * @param body the body, at least 1 byte; not copied
   */
  public static Builder builder(String topic, byte[] body) {
    return new Builder(topic, null, Objects.requireNonNull(body, "body"));
  }

  /**
   * Starts building a message.
   *
   * @param topic the topic: 1 to 255 ASCII letters, digits, {@code %}, {@code -}, {@code _} and
   *     {@code |}
   * @param body the body: the remaining bytes of the buffer, at least 1; not copied. The position
   *     of the buffer does not change
   */
  public static Builder builder(String topic, ByteBuffer body) {
    return new Builder(topic, body.slice(), null);
  }

  /**
   * Starts building a message.
   *
   * @param topic the topic: 1 to 255 ASCII letters, digits, {@code %}, {@code -}, {@code _} and
   *     {@code |}
   * @param body the body, at least 1 character, stored as UTF-8
   */
  public static Builder builder(String topic, String body) {
    return new Builder(topic, null, Wire.utf8(body));
  }

  /**
   * Starts building what the messages of a batch have in common.
   *
   * @param topic the topic: 1 to 255 ASCII letters, digits, {@code %}, {@code -}, {@code _} and
   *     {@code |}
   */
  public static Builder builder(String topic) {
    return new Builder(topic, null, NO_BODY);
  }

  /**
   * Makes a message without tag, keys and properties.
   *
   * @param body the body, at least 1 byte; not copied
   */
  public static Message of(String topic, byte[] body) {
    return plain(topic, body);
  }

  /**
   * Makes a message without tag, keys and properties.
   *
   * @param body the body: the bytes that remain in the buffer now, at least 1; not copied. The
   *     position of the buffer does not change, and moving it later does not change the message
   */
  public static Message of(String topic, ByteBuffer body) {
    return new Message(empty(topic), Objects.requireNonNull(body, "body").slice(), null);
  }

  /**
   * Makes a message without tag, keys and properties.
   *
   * @param body the body, at least 1 character, stored as UTF-8
   */
  public static Message of(String topic, String body) {
    return plain(topic, Wire.utf8(body));
  }

  /** Returns the topic. */
  public String topic() {
    return topic;
  }

  /** Returns the queue of the topic. 0 if you have not chosen one. */
  public int queueId() {
    return Math.max(queueId, 0);
  }

  /** Returns a read-only view of the body. */
  public ByteBuffer body() {
    return (buffer == null ? ByteBuffer.wrap(array) : buffer).asReadOnlyBuffer();
  }

  /** Returns whether an append waits for its sync, as {@link Builder#waitStoreOk} has set. */
  public boolean waitStoreOk() {
    return waitStoreOk;
  }

  /** The number of bytes that {@link #write} writes. */
  long encodedBytes() {
    return encodedBytes(bodyBytes());
  }

  /** The same with a body of another size. */
  long encodedBytes(int bodyBytes) {
    return (long) head.length + Integer.BYTES + bodyBytes;
  }

  /** Writes the message in the format that message_frame.rs reads. */
  void write(ByteBuffer to) {
    if (buffer == null) {
      writeWithBody(to, array);
      return;
    }
    int length = buffer.limit();
    int begin = to.put(head).putInt(length).position();
    to.put(begin, buffer, 0, length).position(begin + length);
  }

  /** Writes the message with another body. */
  void writeWithBody(ByteBuffer to, byte[] otherBody) {
    to.put(head).putInt(otherBody.length).put(otherBody);
  }

  /** Writes the message with an empty body. */
  void writeWithoutBody(ByteBuffer to) {
    to.put(head).putInt(0);
  }

  @Override
  public String toString() {
    return "Message[topic=" + topic + ", bodySizeBytes=" + bodyBytes() + "]";
  }

  /** How a job relates to earlier ones. message_frame.rs knows the order of the constants. */
  private enum JobRule {
    PLAIN,
    UNTIL_FINISHED,
    DEBOUNCE,
    NO_OVERLAP
  }

  /** Builds a {@link Message}. For one thread at a time. */
  public static final class Builder {
    /** The size of the numbers before the topic. The last is the length of the born host. */
    private static final int NUMBERS_BYTES = 76;

    /** The fields of a message that an append accepts are smaller. */
    private static final int MAX_RESERVED_BYTES = 1 << 20;

    private final String topic;
    private final @Nullable ByteBuffer buffer;
    private final byte @Nullable [] array;
    private int queueId = ANY_QUEUE;
    private String tag;
    private List<String> keys = List.of();
    private final PropertyList properties = new PropertyList();
    private int flag;
    private int sysFlag;
    private long bornTimestampMs = Long.MIN_VALUE;
    private InetSocketAddress bornHost;
    private int reconsumeTimes;
    private long preparedTransactionOffset;
    private int delayLevel;
    private long delayMs;
    private long deliverAtMs = Long.MIN_VALUE;
    private String uniqueKey;
    private JobRule rule = JobRule.PLAIN;
    private long expiresMs = Long.MIN_VALUE;
    private int priority;
    private boolean waitStoreOk = true;
    private Compression compression = Compression.NONE;

    private Builder(String topic, @Nullable ByteBuffer buffer, byte @Nullable [] array) {
      this.topic = Objects.requireNonNull(topic, "topic");
      this.buffer = buffer;
      this.array = array;
    }

    /**
     * Sets the queue of the topic.
     *
     * <p>If you choose none in a topic with several queues, messages with the same first key go to
     * the same queue, and all others to the queues in turn.
     *
     * @param queueId the queue, from 0; by default queue 0, unless {@link CairnStore#createTopic}
     *     gave the topic more queues
     */
    public Builder queueId(int queueId) {
      this.queueId = queueId;
      return this;
    }

    /**
     * Sets the tag, by which consumers can filter (property {@code TAGS}).
     *
     * @param tag the tag, not empty
     */
    public Builder tag(String tag) {
      this.tag = Objects.requireNonNull(tag, "tag");
      return this;
    }

    /**
     * Sets the keys, by which the message can be found (property {@code KEYS}).
     *
     * @param keys the keys, not empty and without spaces
     */
    public Builder keys(String... keys) {
      this.keys = List.of(keys);
      return this;
    }

    /**
     * Sets the keys, by which the message can be found (property {@code KEYS}).
     *
     * @param keys the keys, not empty and without spaces
     */
    public Builder keys(Collection<String> keys) {
      this.keys = List.copyOf(keys);
      return this;
    }

    /**
     * Adds a property. An append refuses the names on which RocketMQ acts, such as {@code WAIT} and
     * {@code DELAY}. The prefix {@code CAIRN_} belongs to the store. A tag and keys replace the
     * properties {@code TAGS} and {@code KEYS}.
     *
     * @param name the name, not empty, without the characters 0x01 and 0x02
     * @param value the value, not empty, without the character 0x02
     */
    public Builder property(String name, String value) {
      properties.put(
          Objects.requireNonNull(name, "name"), Objects.requireNonNull(value, "value"));
      return this;
    }

    /**
     * Adds properties.
     *
     * @param properties names and values, as for {@link #property}
     */
    public Builder properties(Map<String, String> properties) {
      properties.forEach(this::property);
      return this;
    }

    /**
     * Sets a number for your own use. The store ignores it.
     *
     * @param flag the number; default 0
     */
    public Builder flag(int flag) {
      this.flag = flag;
      return this;
    }

    /**
     * Sets RocketMQ's system flags.
     *
     * @param sysFlag the flags, for example 0x1 for a compressed body. An append refuses such a
     *     body unless it decompresses to at most {@code max_message_size_bytes}. The store sets
     *     0x10 and 0x20 from the addresses, and refuses 0xC0
     */
    public Builder sysFlag(int sysFlag) {
      this.sysFlag = sysFlag;
      return this;
    }

    /**
     * Sets the producer's clock.
     *
     * @param time the time, stored in milliseconds; default is the store's clock
     */
    public Builder bornTime(Instant time) {
      this.bornTimestampMs = time.toEpochMilli();
      return this;
    }

    /**
     * Sets the producer's address.
     *
     * @param address a resolved address; default is the store's address
     */
    public Builder bornHost(InetSocketAddress address) {
      if (address.isUnresolved()) {
        throw new CairnException.Failure(
                Status.INVALID_ARGUMENT, "the producer's address is not resolved: " + address)
            .toException();
      }
      this.bornHost = address;
      return this;
    }

    /**
     * Sets how often the message was consumed before.
     *
     * @param times the number; default 0
     */
    public Builder reconsumeTimes(int times) {
      this.reconsumeTimes = times;
      return this;
    }

    /**
     * Sets the half message of a committed transaction.
     *
     * @param physicalOffset the physical offset of the half message; default 0
     */
    public Builder preparedTransactionOffset(long physicalOffset) {
      this.preparedTransactionOffset = physicalOffset;
      return this;
    }

    /**
     * Sets the delay after which consumers get the message (property {@code DELAY}). The result of
     * the append then has the position in the topic {@code SCHEDULE_TOPIC_XXXX}, where the message
     * waits.
     *
     * @param level a level of {@link StoreOptions.Builder#messageDelayLevel}, from 1. A number
     *     above the last level means the last level. Default 0, no delay. Messages of a batch
     *     cannot have a delay
     */
    public Builder delayLevel(int level) {
      this.delayLevel = level;
      return this;
    }

    /**
     * Sets how long the message waits before consumers get it. The result of the append then has
     * the position in the topic {@code rmq_sys_wheel_timer}, where the message waits.
     *
     * <p>A message can have only one of this, {@link #deliverAt} and {@link #delayLevel}. Messages
     * of a batch or a transaction cannot have a delay.
     *
     * <p>A delay keeps its length if the clock is set, unless this happens while the machine is off
     * or a RocketMQ broker has the store.
     *
     * @param delay the time to wait, in milliseconds and as long as you like; default 0, no delay
     */
    public Builder delay(Duration delay) {
      this.delayMs = delay.toMillis();
      return this;
    }

    /**
     * Sets the time at which consumers get the message, as {@link #delay} does.
     *
     * <p>The time follows the machine's clock, also if the clock is set.
     *
     * @param time the time, rounded down to milliseconds. A time in the past means at once, which
     *     is the default
     */
    public Builder deliverAt(Instant time) {
      this.deliverAtMs = Wire.millisecond(time);
      return this;
    }

    /**
     * Sets a deduplication key (property {@code UNIQ_KEY}).
     *
     * <p>If the topic got a message with this key within {@link
     * StoreOptions.Builder#dedupWindowMs}, nothing is appended. The result then has the position of
     * that message, and its {@link AppendResult#repeated} is true. Messages of a batch or a
     * transaction cannot have such a key.
     *
     * <p>By default the key counts for one hour, also after the job is finished and deleted.
     * Cancelling the job frees the key.
     *
     * @param key the key, not empty
     */
    public Builder uniqueKey(String key) {
      return rule(JobRule.PLAIN, Objects.requireNonNull(key, "key"));
    }

    /**
     * Sets a deduplication key that counts until the job is finished, dead or cancelled.
     * Otherwise like {@link #uniqueKey}.
     *
     * <p>If you repeat an append whose answer was lost, and its job is finished by then, the job
     * runs twice. A group that has stopped for good holds the keys of its unfinished jobs until you
     * delete it.
     *
     * @param key the key, not empty
     */
    public Builder uniqueUntilFinished(String key) {
      return rule(JobRule.UNTIL_FINISHED, Objects.requireNonNull(key, "key"));
    }

    /**
     * Lets the message replace the scheduled job of the topic that was appended with the same
     * debounce key. A job that is ready stays. The message cannot also have a unique key.
     *
     * <p>While new jobs arrive faster than their delay, none of them runs.
     *
     * @param key the key, not empty
     */
    public Builder debounceKey(String key) {
      return rule(JobRule.DEBOUNCE, Objects.requireNonNull(key, "key"));
    }

    /**
     * Lets {@link CairnStore#every(String, String, Message)} skip a run while the last one is
     * unfinished.
     */
    public Builder noOverlap() {
      return rule(JobRule.NO_OVERLAP, null);
    }

    private Builder rule(JobRule chosen, String key) {
      boolean hasOne = rule != JobRule.PLAIN || uniqueKey != null;
      if (hasOne && rule != chosen) {
        throw new CairnException.Failure(
                Status.INVALID_ARGUMENT,
                "a message can have only one of uniqueKey, uniqueUntilFinished, debounceKey and"
                    + " noOverlap")
            .toException();
      }
      rule = chosen;
      uniqueKey = key;
      return this;
    }

    /**
     * Sets the TTL of the message. After it has expired, consumers skip the message. Messages of a
     * batch or a transaction cannot have a TTL.
     *
     * <p>A job that a consumer has taken in time never expires, unless a power failure makes the
     * group forget that.
     *
     * @param after the time from the moment at which the message is due, in milliseconds; by
     *     default consumers can always get it
     */
    public Builder expires(Duration after) {
      if (after.isNegative()) {
        throw new CairnException.Failure(
                Status.INVALID_ARGUMENT, "expires of a message is negative: " + after)
            .toException();
      }
      this.expiresMs = after.toMillis();
      return this;
    }

    /**
     * Sets the priority of the message, in a topic of {@link CairnStore#createPriorityTopic}.
     * Consumers get messages with a higher number first. Messages of a batch or a transaction must
     * have 0.
     *
     * <p>A retry or a delayed job keeps its priority. Jobs of other topics count as priority 0.
     *
     * @param priority the number, 0 or more, which takes the place of {@link #queueId} if it is not
     *     0; by default 0
     */
    public Builder priority(int priority) {
      if (priority < 0) {
        throw new CairnException.Failure(
                Status.INVALID_ARGUMENT, "priority of a message is negative: " + priority)
            .toException();
      }
      this.priority = priority;
      return this;
    }

    /**
     * Lets the append compress the body. One that does not shrink is stored as it is. The limit for
     * its size applies before the compression. {@link MessageView#body()} gives the body back.
     */
    public Builder compression(Compression method) {
      this.compression = Objects.requireNonNull(method, "compression");
      return this;
    }

    /**
     * Sets whether an append waits for the sync, with {@link FlushMode#SYNC} (property {@code
     * WAIT}).
     *
     * @param wait default true
     */
    public Builder waitStoreOk(boolean wait) {
      this.waitStoreOk = wait;
      return this;
    }

    /**
     * Makes the message. The append checks its limits.
     *
     * @throws CairnException {@link Status#INVALID_ARGUMENT} if a text is not valid Unicode (half
     *     of a surrogate pair)
     */
    public Message build() {
      return new Message(this);
    }

    /** Returns the size of the head, if its texts are ASCII and it has no born host. */
    private int minHeadBytes() {
      long bytes = NUMBERS_BYTES + Wire.minBytes(topic) + Wire.minBytes(tag);
      bytes += Wire.minBytes(uniqueKey) + Integer.BYTES + properties.minBytes();
      for (int index = 0; index < keys.size(); index++) {
        bytes += Wire.minBytes(keys.get(index));
      }
      return (int) Math.min(bytes, MAX_RESERVED_BYTES);
    }

    private byte[] encodeHead() {
      Wire.Writer writer = new Wire.Writer(minHeadBytes());
      writer.putInt(queueId).putInt(flag).putInt(sysFlag).putInt(reconsumeTimes);
      writer.putInt(waitStoreOk ? 1 : 0).putLong(preparedTransactionOffset);
      writer.putLong(bornTimestampMs).putInt(delayLevel);
      writer.putLong(delayMs).putLong(deliverAtMs).putLong(expiresMs).putInt(priority);
      writer.putInt(rule.ordinal() | compression.ordinal() << 16);
      if (bornHost == null) {
        writer.putInt(0);
      } else {
        writer.putBytes(bornHost.getAddress().getAddress()).putInt(bornHost.getPort());
      }
      writer.putText(topic).putOptionalText(tag).putOptionalText(uniqueKey);
      writer.putInt(keys.size());
      for (int index = 0; index < keys.size(); index++) {
        writer.putText(keys.get(index));
      }
      properties.write(writer);
      return writer.toBytes();
    }
  }
}
