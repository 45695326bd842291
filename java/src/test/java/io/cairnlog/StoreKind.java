package io.cairnlog;

import java.nio.file.Path;

/** The ways in which a program can have a store. */
enum StoreKind {
  EXCLUSIVE,
  SYNC,
  WITHOUT_QUEUES,
  LEADER,
  CLIENT,
  SYNC_CLIENT;

  /** A store, and the leader if it is a client. */
  static final class Opened implements AutoCloseable {
    final CairnStore store;
    private final CairnStore leader;

    private Opened(CairnStore leader, CairnStore store) {
      this.leader = leader;
      this.store = store;
    }

    @Override
    public void close() {
      store.close();
      leader.close();
    }
  }

  boolean isClient() {
    return this == CLIENT || this == SYNC_CLIENT;
  }

  boolean isShared() {
    return this == LEADER || isClient();
  }

  Opened open(Path directory, StoreOptions.Builder options) {
    options.shared(isShared()).consumeQueueEnable(this != WITHOUT_QUEUES);
    options.flushMode(this == SYNC || this == SYNC_CLIENT ? FlushMode.SYNC : FlushMode.ASYNC);
    CairnStore first = CairnStore.open(directory, options.build());
    return new Opened(first, isClient() ? CairnStore.open(directory, options.build()) : first);
  }
}
