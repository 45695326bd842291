// `make generated` writes this file from the table in java/native/src/natives.rs.
package io.cairnlog;

/** The native methods of the engine. */
final class Native {
  /** A hash of these methods and the version of their formats. The library must have the same. */
  static final int ABI_VERSION = 849918320;

  private Native() {}

  static native long storeOpen(
      byte[] request, RecoveryProgressListener listener, boolean isForJobs);

  static native long storeOpenReader(byte[] request);

  static native byte[] storePlanRecovery(byte[] request, RecoveryProgressListener listener);

  static native byte[] storeBackup(byte[] request, byte[] destination);

  static native void storeStopListeners(long store);

  static native void storeClose(long store);

  static native void storeRelease(long store);

  static native void storeAppend(long store, long scratch, int length, int capacity);

  static native void storeAppendAsync(
      long store, long scratch, int length, int capacity, long token);

  static native void storeAppendAll(long store, long scratch, int length, int capacity);

  static native void storeEvery(
      long store, long scratch, int length, int capacity, byte[] schedule, byte[] zone, byte[] key);

  static native void storeAppendBatch(
      long store, long scratch, int length, int capacity, boolean inner);

  static native void storeAppendPacked(
      long store, long scratch, int length, int capacity, int compression);

  static native void storeAppendIf(
      long store, long scratch, int length, int capacity, boolean isBatch, long offset);

  static native void storeFlush(long store);

  static native boolean storeWaitDurable(long store, long end, long limitMs);

  static native boolean storeWaitReadable(long store, long offset, long limitMs);

  static native boolean storeIsRemote(long store);

  static native boolean storeAppendsWait(long store);

  static native void storeCheckSize(long store, boolean isBatch, int bytes);

  static native long[] storePositions(long store);

  static native long[] storeRange(long store);

  static native long storeSegmentSizeBytes(long store);

  static native byte[] storeMetrics(long store);

  static native byte[] storeReplication(long store);

  static native void storePromote(long store, byte[] role);

  static native byte[] storeRecoveryReport(long store);

  static native byte[] storeReadAt(long store, long offset);

  static native byte[] storeReadLog(long store, long from, int maxMessages, int maxBytes);

  static native long storePin(long store, long offset, long file);

  static native byte[] storeRead(long store, byte[] request);

  static native byte[] storeQueryKey(long store, byte[] request);

  static native byte[] storeDelays(long store, byte[] request);

  static native byte[] storeBacklogsToPrometheus(long store, byte[] name);

  static native byte[] storeFindByMessageId(long store, byte[] topic, byte[] id);

  static native long[] storeQueueRange(long store, byte[] topic, int queueId);

  static native long storeOffsetAtTime(
      long store, byte[] topic, int queueId, long timeMs, boolean upper);

  static native boolean storeWaitDispatched(long store, long end, long limitMs);

  static native long storeFlushAsync(long store);

  static native long storeWaitDurableAsync(long store, long end);

  static native long storeWaitDispatchedAsync(long store, long end);

  static native long storeWaitReadableAsync(long store, long offset);

  static native long storeStepToMessage(
      long store, byte[] topic, int queueId, long offset, long leftNanos, int state);

  static native boolean waitBlock(long wait, long limitMs);

  static native int waitCallState(long wait);

  static native long waitPoll(long wait, long token);

  static native void waitRelease(long wait);

  static native void storeBeginTransaction(long store, long scratch, int length, int capacity);

  static native byte[] storeCommitTransaction(long store, long half);

  static native long storeSetTransactionChecker(long store);

  static native byte[] checkerNext(long checker);

  static native void checkerAnswer(long checker, int answer);

  static native void checkerRelease(long checker);

  static native void checkFilter(int kind, byte[] expression);

  static native long storeScanStart(long store, byte[] request);

  static native byte[] storeScanBookmark(long store, byte[] request, long from, long offset);

  static native void storeScanCommit(long store, byte[] request, long offset);

  static native void storeScanRelease(long store, byte[] request);

  static native long[] storeScanRecords(
      long store,
      byte[] request,
      long from,
      long leftNanos,
      int state,
      int windowBytes,
      long scratch,
      int capacity,
      boolean takesLarge,
      byte[] array);

  static native byte[] storeScanBatch(long store, byte[] request, long from, int windowBytes);

  static native byte[] storeScanUnpacked(
      long store, byte[] request, long from, long leftNanos, int state, int windowBytes);

  static native void checkIsText(byte[] record);

  static native byte[] unpackRecord(byte[] record);

  static native long tailOpen(long store, byte[] request);

  static native byte[] tailNext(long tail, int windowBytes);

  static native void tailCopyRecords(
      long tail,
      long leftNanos,
      int state,
      int windowBytes,
      long scratch,
      int capacity,
      boolean takesLarge);

  static native long tailOffset(long tail);

  static native byte[] tailBookmark(long tail, long offset);

  static native void tailRelease(long tail);

  static native long consumerOpen(long store, byte[] request);

  static native byte[] consumerPoll(long consumer, int maxMessages, long limitMs);

  static native byte[] consumerPollAsync(long consumer, int maxMessages);

  static native boolean consumerAcknowledge(long consumer, long batch, int index);

  static native boolean consumerRetryLater(long consumer, long batch, int index);

  static native boolean consumerGiveBack(long consumer, long batch, int index);

  static native boolean batchRetryAfter(long batch, int index, long delayMs);

  static native boolean batchSnooze(long batch, int index, long delayMs);

  static native boolean batchAcknowledgeWithResult(long batch, int index, byte[] result);

  static native byte[] storePollResult(long store, byte[] group, byte[] id);

  static native boolean batchGiveUp(long batch, int index);

  static native boolean batchGiveBack(long batch, int index);

  static native boolean batchSetStarted(long batch, int index, boolean isStarted);

  static native boolean batchIsCancelled(long batch, int index);

  static native boolean batchMustStop(long batch, int index);

  static native boolean consumerExtend(long consumer, long batch, int index, long timeMs);

  static native boolean consumerSeek(long consumer, byte[] topic, int queueId, long offset);

  static native void consumerCommit(long consumer);

  static native byte[] consumerAssigned(long consumer);

  static native void consumerInterrupt(long consumer);

  static native void consumerCloseAtExit(long consumer);

  static native void consumerClose(long consumer);

  static native void consumerRelease(long consumer);

  static native long listenerOpen(long store, byte[] request, int threads, int maxBatch);

  static native long listenerConsumer(long listener);

  static native byte[] listenerNext(long listener, int thread);

  static native int listenerStatusAfter(
      long listener, int thread, byte[] causes, boolean mayBeStop);

  static native void listenerFinish(long listener, int thread, int status);

  static native boolean listenerHasTimeout(long listener);

  static native long[] listenerNextOverdue(long listener);

  static native boolean listenerIsRunning(long listener, int thread, long call);

  static native void listenerStop(long listener);

  static native void listenerEndThread(long listener, int thread);

  static native byte[] listenerState(long listener);

  static native void listenerRelease(long listener);

  static native long outboxNew(byte[] dialect, byte[] table);

  static native void outboxRelease(long outbox);

  static native byte[] outboxSchema(long outbox);

  static native byte[] outboxInsert(long outbox, long store, byte[] message);

  static native long outboxPauseMs(long outbox);

  static native void outboxCheck(long store, byte[] message);

  static native byte[] outboxMetricsQuery(long outbox);

  static native byte[] outboxMetrics(byte[] rows, byte[] store);

  static native long relayNew(long outbox);

  static native long relayNewUntil(long outbox, long stop);

  static native long relayNewCheck(long outbox);

  static native void relayRelease(long relay);

  static native byte[] relayAdvance(long relay, long store, byte[] rows);

  static native long relayStopNew(byte[] path);

  static native void relayStopRelease(long stop);

  static native long relayStopRequest(long stop);

  static native boolean relayStopIsRequested(long stop);

  static native void relayStopAbandon(long stop);

  static native boolean relayStopIsOver(long stop);

  static native boolean relayStopBeginPass(long stop);

  static native long queueOpen(long store, byte[] topic, int queueId);

  static native void queueRelease(long queue);

  static native void queueAppend(long queue, long scratch, int length, int capacity);

  static native void queueAppendBody(long queue, long scratch, int length, int capacity);

  static native void queueAppendAsync(
      long queue, long scratch, int length, int capacity, long token);

  static native byte[] encodeBatchItems(byte[] request);

  static native void batchCopyBody(long batch, int index, byte[] array);

  static native byte[] batchDeliveryId(long batch, int index);

  static native void batchNoteError(long batch, int index, byte[] error);

  static native long batchPin(long batch, int index);

  static native boolean batchIsFileDeleted(long batch);

  static native byte[] contentOf(byte[] body, int sysFlag, long offset);

  static native void batchRelease(long batch);

  static native java.nio.ByteBuffer pinBuffer(long pin);

  static native void pinRelease(long pin);

  static native long scratchAddress(java.nio.ByteBuffer scratch);

  static native java.nio.ByteBuffer scratchAllocate(int capacity);

  static native void scratchFree(long scratch, int capacity);

  static native byte[] awaitCompletions();

  static native byte[] awaitDiagnostics();

  static native void setDiagnosticsLevel(int level);

  static native byte[] statuses();

  static native byte[] readOutcomes();

  static native long liveObjectCount();

  static native void panicForTest();

  static native void storeCreateTopic(long store, byte[] topic, int queueCount);

  static native void storeCreatePriorityTopic(long store, byte[] topic, int priorities);

  static native byte[] storeTopics(long store);

  static native byte[] storeQueuesOf(long store, byte[] topic);

  static native byte[] storeNextQueueOffset(long store, byte[] topic, int queueId);

  static native void storePurgeTopic(long store, byte[] topic);

  static native byte[] storeDeleteTopic(long store, byte[] topic);

  static native byte[] storeBacklog(long store, byte[] group, byte[] topic);

  static native byte[] storeJobState(long store, byte[] group, byte[] id);

  static native byte[] storeJobPage(
      long store, byte[] group, byte[] topic, byte[] state, byte[] cursor, int limit);

  static native byte[] storeJobPageWithKey(
      long store, byte[] group, byte[] topic, byte[] state, byte[] key, byte[] cursor, int limit);

  static native byte[] storeJob(long store, byte[] group, byte[] id);

  static native byte[] storeSeries(long store, byte[] topic);

  static native byte[] storeWorkers(long store, byte[] group);

  static native void storePause(long store, byte[] group, byte[] topic);

  static native void storeResume(long store, byte[] group, byte[] topic);

  static native byte[] storeRunNow(long store, byte[] group, byte[] id);

  static native byte[] storeRunSeriesNow(long store, byte[] topic, byte[] key);

  static native byte[] storeSkipRun(long store, byte[] id);

  static native byte[] storeRetryJobs(long store, byte[] group, byte[] topic, byte[] state);

  static native byte[] storeRetryJobsWithKey(
      long store, byte[] group, byte[] topic, byte[] state, byte[] key);

  static native byte[] storeDeleteJobs(long store, byte[] group, byte[] topic, byte[] state);

  static native byte[] storeDeleteJobsWithKey(
      long store, byte[] group, byte[] topic, byte[] state, byte[] key);

  static native byte[] storeCancelJob(long store, byte[] id);

  static native byte[] storeCancel(long store, byte[] topic, byte[] key);

  static native byte[] storeCancelReady(long store, byte[] topic, byte[] key);

  static native byte[] storeRetryDeadLetters(long store, byte[] group);

  static native byte[] storeRetryDeadLetter(long store, byte[] group, byte[] id);

  static native byte[] storeDeleteDeadLetter(long store, byte[] group, byte[] id);

  static native byte[] storeGroups(long store);

  static native byte[] storeGroupProgress(long store, byte[] group);

  static native byte[] storeConsumerOffset(long store, byte[] group, byte[] topic, int queueId);

  static native void storeCommitOffset(
      long store, byte[] group, byte[] topic, int queueId, long offset);

  static native void storePersistOffsets(long store);

  static native byte[] storeDeleteGroup(long store, byte[] group);

  static native byte[] storeUnsubscribe(long store, byte[] group, byte[] topic);

  static native byte[] storeFollowers(long store);

  static native byte[] storeDeleteFollower(long store, byte[] name);

  static native void storeRollbackTransaction(long store, long halfOffset);

  static native byte[] storeOpenTransactions(long store);

  static native byte[] storeRemoveExpired(long store);

  static native byte[] storeRemoveConsumed(long store);

  static native byte[] storeRemoveBefore(long store, long offset);

  static native byte[] storeStats(long store);

  static native byte[] storeDispatchedOffset(long store);

  static native byte[] storeDispatchError(long store);

  static native byte[] storeFailure(long store);
}
