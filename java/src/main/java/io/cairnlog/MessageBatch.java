package io.cairnlog;

import java.lang.ref.WeakReference;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.BitSet;
import java.util.Collections;
import java.util.Iterator;
import java.util.List;

/**
 * Messages that were read together.
 *
 * <p>A batch can keep its log files mapped until you close it or it is garbage collected. If
 * retention deletes such a file, the batch copies large bodies to the heap, and frees the disk
 * space. A buffer from {@link MessageView#bodyBuffer()} keeps its own file mapped.
 *
 * <p>The copy is made a second after the deletion, and all such copies take at most a quarter of
 * the heap. A delivery that you have neither acknowledged nor failed keeps its file.
 */
public final class MessageBatch extends NativeHandle implements Iterable<MessageView> {
  private final List<MessageView> messages;

  /** See {@link #sizesInFile}. Null unless the batch was {@linkplain #takeApart taken apart}. */
  private final int @Nullable [] sizesApart;

  private final ReadOutcome outcome;
  private final long nextOffset;
  private final long minOffset;
  private final long maxOffset;

  /** The number of the oldest log file that it keeps mapped. */
  private final long file;

  /** Null if the engine has a batch for this one. Otherwise all bodies are on the heap. */
  final @Nullable WeakReference<ReadableStore> store;

  /** The deliveries whose attempts have not ended. Null unless a consumer got the messages. */
  private final @Nullable BitSet running;

  /** The bodies and the ids of the deliveries, after the engine's batch was released for them. */
  private volatile @Nullable Copies copies;

  private volatile boolean isClosed;

  private MessageBatch(
      long handle,
      ByteBuffer described,
      @Nullable WeakReference<ReadableStore> store,
      @Nullable List<MessageView> apart) {
    super(handle == 0 ? State.RELEASED : new State(handle, Native::batchRelease, "batch"));
    this.store = handle == 0 ? store : null;
    outcome = ReadOutcome.fromCode(described.getInt());
    nextOffset = described.getLong();
    minOffset = described.getLong();
    maxOffset = described.getLong();
    file = described.getLong();
    running = Wire.readFlag(described) ? new BitSet() : null;
    int count = described.getInt();
    if (running != null) {
      running.set(0, count);
    }
    List<MessageView> read = apart == null ? new ArrayList<>(count) : apart;
    byte[] records = described.array();
    int at = described.position();
    for (int index = 0; index < count; index++) {
      int end = Records.stretchEnd(records, at);
      read.add(
          apart == null
              ? new MessageView(records, at, this, index)
              : new MessageView(Arrays.copyOfRange(records, at, end), 0, this, index));
      at = end;
    }
    described.position(at);
    messages = apart == null ? Collections.unmodifiableList(read) : List.of();
    sizesApart = apart == null ? null : sizesInFile(apart);
  }

  /** Takes over a batch from reading.rs: its handle, the result of the read, and the messages. */
  static MessageBatch take(byte[] given) {
    return take(Wire.reader(given));
  }

  /** The same for a batch that has no handle if it needs none. */
  static MessageBatch take(byte[] given, ReadableStore from) {
    return take(Wire.reader(given), from.weakly, null);
  }

  /** Takes over a batch. Does not read the data after its messages. */
  static MessageBatch take(ByteBuffer described) {
    return take(described, null, null);
  }

  /**
   * Like {@link #take(byte[])}, but adds the messages to a list, and keeps none. Each has an array
   * of its own, so a program that keeps one does not hold the others.
   */
  static MessageBatch takeApart(byte[] given, List<MessageView> messages) {
    return take(Wire.reader(given), null, messages);
  }

  /** Returns the size of each body that was not copied with its record, and 0 for the others. */
  private static int[] sizesInFile(List<MessageView> messages) {
    int[] sizes = new int[messages.size()];
    for (int index = 0; index < sizes.length; index++) {
      MessageView message = messages.get(index);
      sizes[index] = message.hasBody() ? 0 : message.storedBodySize();
    }
    return sizes;
  }

  private static MessageBatch take(
      ByteBuffer described,
      @Nullable WeakReference<ReadableStore> store,
      @Nullable List<MessageView> apart) {
    MessageBatch batch = new MessageBatch(described.getLong(), described, store, apart);
    boolean isEmpty = (apart == null ? batch.messages : apart).isEmpty();
    if (!isEmpty && !batch.isReleased()) {
      MappedFiles.add(batch.file, batch);
    }
    return batch;
  }

  /**
   * Returns what the read found. To find nothing is not an error.
   *
   * <p>Reading the log gives {@link ReadOutcome#FOUND} or {@link ReadOutcome#END_OF_LOG}, a search
   * by key {@link ReadOutcome#FOUND} or {@link ReadOutcome#NO_MATCHED_MESSAGE}.
   */
  public ReadOutcome outcome() {
    return outcome;
  }

  /** Returns the messages in the order of the queue or the log, unmodifiable. */
  public List<MessageView> messages() {
    return messages;
  }

  /** Returns the number of messages. */
  public int size() {
    return messages.size();
  }

  /** Returns whether the batch has no messages. */
  public boolean isEmpty() {
    return messages.isEmpty();
  }

  /**
   * Returns a message of the batch.
   *
   * @param index its index in the batch, from 0
   */
  public MessageView get(int index) {
    return messages.get(index);
  }

  /**
   * Returns where to continue reading: a queue offset, or a physical offset after reading the log.
   * -1 after a search by key.
   */
  public long nextOffset() {
    return nextOffset;
  }

  /**
   * Returns where the queue or the log began when it was read: a queue offset, or a physical offset
   * after reading the log. -1 after a search by key.
   */
  public long minOffset() {
    return minOffset;
  }

  /**
   * Returns where the queue or the log ended when it was read: a queue offset, or a physical offset
   * after reading the log. -1 after a search by key.
   */
  public long maxOffset() {
    return maxOffset;
  }

  /** Returns an iterator over the messages, for one thread. */
  @Override
  public Iterator<MessageView> iterator() {
    return messages.iterator();
  }

  /** Returns whether {@link #close()} was called. */
  @Override
  public boolean isClosed() {
    return isClosed;
  }

  /** Frees the log files. Calls that are already running end first. A second call does nothing. */
  @Override
  public void close() {
    isClosed = true;
    super.close();
    copies = null;
  }

  /** What the engine's batch had, and this object has not. */
  private static final class Copies {
    final byte[][] bodies;
    final String[] ids;

    Copies(int count) {
      bodies = new byte[count][];
      ids = new String[count];
    }
  }

  private Copies copies() {
    Copies own = copies;
    if (own == null || isClosed) {
      throw closed("batch");
    }
    return own;
  }

  /** Records that a delivery needs the engine no more. */
  synchronized void endAttempt(int index) {
    running.clear(index);
  }

  private synchronized boolean hasRunning() {
    return running != null && !running.isEmpty();
  }

  /** Returns whether its oldest file is deleted. Null if it keeps no file. */
  @Nullable Boolean isFileDeleted() {
    return callOr(Native::batchIsFileDeleted, () -> null);
  }

  /** Copies large bodies, and releases the engine's batch, unless a running attempt needs that. */
  void unmap() {
    int[] sizes = sizesApart == null ? sizesInFile(messages) : sizesApart;
    long bytes = Arrays.stream(sizes).asLongStream().sum();
    if (hasRunning() || !MappedFiles.hasRoomFor(bytes)) {
      return;
    }
    Copies made = new Copies(sizes.length);
    for (int index = 0; index < sizes.length; index++) {
      int at = index;
      if (sizes[at] > 0) {
        made.bodies[at] = callOr(batch -> bodyOf(batch, at, sizes[at]), () -> null);
      }
      made.ids[at] = running == null ? null : deliveryId(at);
    }
    MappedFiles.count(made, bytes);
    copies = made;
    super.close();
  }

  String deliveryId(int index) {
    return callOr(
        batch -> new String(Native.batchDeliveryId(batch, index), StandardCharsets.UTF_8),
        () -> copies().ids[index]);
  }

  byte[] copyBody(int index, int size) {
    return callOr(batch -> bodyOf(batch, index, size), () -> copies().bodies[index].clone());
  }

  private static byte[] bodyOf(long batch, int index, int size) {
    byte[] body = new byte[size];
    Native.batchCopyBody(batch, index, body);
    return body;
  }

  /** Returns a pin for the mapping of a message. 0 if the batch has given up its files. */
  long pin(int index) {
    return callOr(batch -> Native.batchPin(batch, index), () -> 0L);
  }

  @Override
  public String toString() {
    return String.format(
        "MessageBatch[outcome=%s, size=%s, nextOffset=%s]", outcome, size(), nextOffset);
  }
}
