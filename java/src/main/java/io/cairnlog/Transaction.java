package io.cairnlog;

/**
 * An open transaction, from {@link CairnStore#beginTransaction}. Closing it rolls it back unless
 * you have called {@link #commit}. For one thread at a time.
 *
 * <pre>{@code
 * try (Transaction transaction = store.beginTransaction(paid)) {
 *   charge();
 *   transaction.commit(); // now consumers see the message
 * }
 * }</pre>
 */
public final class Transaction implements AutoCloseable {
  private final Transactions transactions;
  private final AppendResult half;
  /** Whether the program has decided how it ends, also if the store could not do so. */
  private boolean decided;

  Transaction(Transactions transactions, AppendResult half) {
    this.transactions = transactions;
    this.half = half;
  }

  /**
   * Returns the physical offset of the half message. {@link Transactions#commit} and {@link
   * Transactions#rollback} take it, also after the store was closed and opened again.
   */
  public long halfOffset() {
    return half.physicalOffset();
  }

  /**
   * Appends the message to its topic and queue. If this fails, the transaction stays open, also
   * after {@link #close}: the work is done, so commit it again later, here or with {@link
   * Transactions#commit}, or let the {@link TransactionChecker} tell how it ended.
   *
   * @return its position
   * @throws CairnException as {@link Transactions#commit}
   */
  public AppendResult commit() {
    decided = true;
    return transactions.commit(halfOffset());
  }

  /**
   * Ends the transaction without its message: consumers never get it.
   *
   * @throws CairnException as {@link Transactions#rollback}
   */
  public void rollback() {
    transactions.rollback(halfOffset());
    decided = true;
  }

  /**
   * Rolls the transaction back, if the program has neither called {@link #commit} nor rolled it
   * back.
   *
   * @throws CairnException as {@link Transactions#rollback}, except {@link
   *     Status#NO_SUCH_TRANSACTION}
   */
  @Override
  public void close() {
    if (decided) {
      return;
    }
    try {
      rollback();
    } catch (CairnException failure) {
      if (failure.status() != Status.NO_SUCH_TRANSACTION) {
        throw failure;
      }
    }
  }

  @Override
  public String toString() {
    return "Transaction[halfOffset=" + halfOffset() + "]";
  }
}
