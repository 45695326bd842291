// `make generated` writes this file from the table in java/native/src/natives.rs.
package io.cairnlog;

/** The native methods of the engine. */
final class Native {
  /** A hash of these methods and the version of their formats. The library must have the same. */
  static final int ABI_VERSION = 1755349391;

  private Native() {}

  static native long storeOpen(byte[] request, RecoveryProgressListener listener);

  static native long storeOpenReader(byte[] request);

  static native byte[] storePlanRecovery(byte[] request, RecoveryProgressListener listener);

  static native long[] storeBackup(byte[] request, byte[] destination);

  static native void storeStopListeners(long store);

  static native void storeClose(long store);

  static native void storeRelease(long store);

  static native void storeAppend(long store, long scratch, int length, int capacity);

  static native void storeAppendAsync(
      long store, long scratch, int length, int capacity, long token);

  static native void storeAppendAll(long store, long scratch, int length, int capacity);

  static native void storeEvery(
      long store, long scratch, int length, int capacity, byte[] schedule, byte[] key);

  static native void storeAppendBatch(
      long store, long scratch, int length, int capacity, boolean inner);

  static native void storeFlush(long store);

  static native boolean storeWaitDurable(long store, long end, long limitMs);

  static native boolean storeWaitReadable(long store, long offset, long limitMs);

  static native long[] storePositions(long store);

  static native long[] storeRange(long store);

  static native void storeCreateTopic(long store, byte[] topic, int queueCount);

  static native void storeCreatePriorityTopic(long store, byte[] topic, int priorities);

  static native long storeNextQueueOffset(long store, byte[] topic, int queueId);

  static native long storeSegmentSizeBytes(long store);

  static native byte[] storeStats(long store);

  static native byte[] storeMetrics(long store);

  static native byte[] storeReplication(long store);

  static native void storePromote(long store, byte[] role);

  static native byte[] storeRecoveryReport(long store);

  static native byte[] storeReadAt(long store, long offset);

  static native byte[] storeReadLog(long store, long from, int maxMessages, int maxBytes);

  static native byte[] storeRead(long store, byte[] request);

  static native byte[] storeQueryKey(long store, byte[] request);

  static native byte[] storeDelays(long store, byte[] request);

  static native long storeCancel(long store, byte[] topic, byte[] key, boolean ready);

  static native byte[] storeBacklog(long store, byte[] group, byte[] topic);

  static native byte[] storeBacklogsToPrometheus(long store, byte[] name);

  static native byte[] storeJobState(long store, byte[] group, byte[] id);

  static native boolean storeRetryDeadLetter(long store, byte[] group, byte[] id);

  static native boolean storeDeleteDeadLetter(long store, byte[] group, byte[] id);

  static native void storePurgeTopic(long store, byte[] topic);

  static native boolean storeDeleteTopic(long store, byte[] topic);

  static native byte[] storeFindByMessageId(long store, byte[] topic, byte[] id);

  static native long[] storeQueueRange(long store, byte[] topic, int queueId);

  static native long storeOffsetAtTime(
      long store, byte[] topic, int queueId, long timeMs, boolean upper);

  static native byte[] storeTopics(long store);

  static native int[] storeQueuesOf(long store, byte[] topic);

  static native boolean storeWaitMessage(
      long store, byte[] topic, int queueId, long offset, long limitMs);

  static native boolean storeWaitDispatched(long store, long end, long limitMs);

  static native long storeDispatchedOffset(long store);

  static native byte[] storeDispatchError(long store);

  static native byte[] storeGroups(long store);

  static native byte[] storeGroupProgress(long store, byte[] group);

  static native long storeConsumerOffset(long store, byte[] group, byte[] topic, int queueId);

  static native void storeCommitOffset(
      long store, byte[] group, byte[] topic, int queueId, long offset);

  static native long storeRetryDeadLetters(long store, byte[] group);

  static native boolean storeDeleteGroup(long store, byte[] group);

  static native void storePersistOffsets(long store);

  static native void storeBeginTransaction(long store, long scratch, int length, int capacity);

  static native byte[] storeCommitTransaction(long store, long half);

  static native void storeRollbackTransaction(long store, long half);

  static native long[] storeOpenTransactions(long store);

  static native long storeSetTransactionChecker(long store);

  static native byte[] checkerNext(long checker);

  static native void checkerAnswer(long checker, int answer);

  static native void checkerRelease(long checker);

  static native long[] storeRemoveExpired(long store);

  static native long[] storeRemoveConsumed(long store);

  static native long[] storeRemoveBefore(long store, long offset);

  static native void checkFilter(int kind, byte[] expression);

  static native long tailOpen(long store, byte[] request);

  static native byte[] tailNext(long tail, long limitMs);

  static native void tailRelease(long tail);

  static native long consumerOpen(long store, byte[] request, boolean forListener);

  static native byte[] consumerPoll(long consumer, int maxMessages, long limitMs);

  static native boolean consumerAcknowledge(long consumer, long batch, int index);

  static native boolean consumerRetryLater(long consumer, long batch, int index);

  static native boolean consumerGiveBack(long consumer, long batch, int index);

  static native boolean batchRetryAfter(long batch, int index, long delayMs);

  static native boolean batchGiveUp(long batch, int index);

  static native boolean batchGiveBack(long batch, int index);

  static native boolean batchSetStarted(long batch, int index, boolean isStarted);

  static native boolean consumerExtend(long consumer, long batch, int index, long timeMs);

  static native void consumerRetryAllLater(long consumer, long batch);

  static native boolean consumerSeek(long consumer, byte[] topic, int queueId, long offset);

  static native void consumerCommit(long consumer);

  static native byte[] consumerAssigned(long consumer);

  static native void consumerInterrupt(long consumer);

  static native void consumerCloseAtExit(long consumer);

  static native void consumerClose(long consumer);

  static native void consumerRelease(long consumer);

  static native long queueOpen(long store, byte[] topic, int queueId);

  static native void queueRelease(long queue);

  static native void queueAppend(long queue, long scratch, int length, int capacity);

  static native void queueAppendAsync(
      long queue, long scratch, int length, int capacity, long token);

  static native byte[] encodeBatchItems(byte[] request);

  static native byte[] batchBody(long batch, int index);

  static native byte[] batchContent(long batch, int index);

  static native byte[] batchDeliveryId(long batch, int index);

  static native void batchNoteError(long batch, int index, byte[] error);

  static native long batchPin(long batch, int index);

  static native void batchRelease(long batch);

  static native java.nio.ByteBuffer pinBuffer(long pin);

  static native void pinRelease(long pin);

  static native long scratchAddress(java.nio.ByteBuffer scratch);

  static native byte[] awaitCompletions();

  static native byte[] awaitDiagnostics();

  static native void setDiagnosticsLevel(int level);

  static native byte[] statuses();

  static native byte[] readOutcomes();

  static native long liveObjectCount();

  static native void panicForTest();
}
