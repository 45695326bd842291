package io.cairnlog;

import java.util.List;

/**
 * The transactions of a store, from {@link CairnStore#transactions()}. Consumers get the message of
 * a transaction only after its commit. A transaction stays open until then, also after the store is
 * closed and opened again.
 */
public final class Transactions {
  private final CairnStore store;

  Transactions(CairnStore store) {
    this.store = store;
  }

  /**
   * Begins a transaction: stores its message, which is then called the half message. If the message
   * has a delay level, its delay begins with the commit.
   *
   * @return the position of the half message. {@link #commit} and {@link #rollback} take its {@link
   *     AppendResult#physicalOffset()}
   * @throws CairnException {@link Status#INVALID_ARGUMENT} in a store without queues; otherwise as
   *     {@link CairnStore#append}
   */
  public AppendResult begin(Message message) {
    return Appending.append(store, message, Appending.on(store, Native::storeBeginTransaction));
  }

  /**
   * Commits a transaction: appends its message to its topic and queue.
   *
   * @param halfOffset the physical offset of the half message
   * @return the position of the message
   * @throws CairnException {@link Status#NO_SUCH_TRANSACTION} if no open transaction has its half
   *     message there; otherwise as {@link CairnStore#append}. The transaction is then still open
   *     if {@link CairnException#appended()} is empty. If not, it is committed, but after a crash
   *     it can be open again
   */
  public AppendResult commit(long halfOffset) {
    return store.call(
        handle ->
            AppendResult.read(Wire.reader(Native.storeCommitTransaction(handle, halfOffset))));
  }

  /**
   * Sets the checker, which decides about transactions that stay open. It replaces an earlier one.
   *
   * <p>The store asks first when the message is older than the option {@code
   * transaction_timeout_ms}, or than the seconds in its property {@code
   * CHECK_IMMUNITY_TIME_IN_SECONDS}. While the answer is {@link TransactionAnswer#UNKNOWN}, it asks
   * again every {@code transaction_check_interval_ms}. If you name {@code transaction_check_max},
   * it asks at most so many times, also across openings. Then it ends the transaction and puts the
   * half message into queue 0 of the topic {@code TRANS_CHECK_MAX_TIME_TOPIC}.
   *
   * <p>By default, the store asks after 6 seconds, and then every 30 seconds. A shared store asks
   * in any process that has a checker.
   *
   * @param checker the checker. If it refers to the store, the store is never garbage collected,
   *     and you must close it
   * @throws CairnException {@link Status#INVALID_ARGUMENT} in a store without queues
   */
  public void setChecker(TransactionChecker checker) {
    Checks.start(store, checker);
  }

  // `make generated` writes from here on, from tools/bindings/table.py.

  /**
   * Rolls a transaction back: consumers never get its message.
   *
   * @param halfOffset the physical offset of its half message
   * @throws CairnException {@link Status#NO_SUCH_TRANSACTION} if no open transaction has its half
   *     message there
   */
  public void rollback(long halfOffset) {
    store.run(handle -> Native.storeRollbackTransaction(handle, halfOffset));
  }

  /** Lists the physical offsets of the half messages of all open transactions, oldest first. */
  public List<Long> open() {
    byte[] result = store.call(Native::storeOpenTransactions);
    return Wire.readList(Wire.reader(result), one -> one.getLong());
  }

  // `make generated` writes up to here.

  @Override
  public String toString() {
    return "Transactions[" + store.directory() + "]";
  }
}
