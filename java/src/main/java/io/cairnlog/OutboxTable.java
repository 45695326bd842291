package io.cairnlog;

import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.locks.ReentrantLock;

/** The engine's outbox for one kind of database. */
final class OutboxTable extends NativeHandle {
  /** The class of SQL states for a missing table or permission. */
  private static final String ACCESS_RULE_VIOLATION = "42";

  /** One pass at a time. */
  private final ReentrantLock relaying = new ReentrantLock();

  OutboxTable(String dialect, String table) {
    super(
        new State(
            Native.outboxNew(Wire.utf8(dialect), Wire.utf8(table)),
            Native::outboxRelease,
            "outbox"));
  }

  List<SqlStatement> schema() {
    return Wire.readList(Wire.reader(call(Native::outboxSchema)), SqlStatement::new);
  }

  String insert(CairnStore store, Connection connection, Message message) throws SQLException {
    byte[] request = encode(message);
    ByteBuffer result =
        Wire.reader(store.call(opened -> call(own -> Native.outboxInsert(own, opened, request))));
    String id = Wire.readText(result);
    new SqlStatement(result).run(connection);
    return id;
  }

  static void check(CairnStore store, Message message) {
    byte[] request = encode(message);
    store.run(opened -> Native.outboxCheck(opened, request));
  }

  private static byte[] encode(Message message) {
    int capacity = Math.toIntExact(message.encodedBytes());
    ByteBuffer encoded = ByteBuffer.allocate(capacity).order(ByteOrder.LITTLE_ENDIAN);
    message.write(encoded);
    return Arrays.copyOf(encoded.array(), encoded.position());
  }

  /** Makes one pass, which waits for the sync of a cluster. */
  long relay(CairnStore store, Connection connection) throws SQLException {
    return runAlone(Native::relayNew, store, connection);
  }

  /** Makes one pass of a relay in the background. */
  void relay(CairnStore store, Connection connection, RelayStop stop) throws SQLException {
    runAlone(own -> stop.call(until -> Native.relayNewUntil(own, until)), store, connection);
  }

  private long runAlone(Call<Long> begin, CairnStore store, Connection connection)
      throws SQLException {
    relaying.lock();
    try {
      return runPass(call(begin), store, connection);
    } finally {
      relaying.unlock();
    }
  }

  /** Warns once if the table belongs to another store. Reads in the caller's transaction. */
  void checkOwner(CairnStore store, Connection connection) throws SQLException {
    long check = call(Native::relayNewCheck);
    if (check == 0) {
      return;
    }
    try {
      runPass(check, store, connection);
    } catch (SQLException failure) {
      // A program may be allowed only to insert. Other failures, such as a deadlock, can have
      // rolled its transaction back. SQLite has no states.
      String state = failure.getSQLState();
      if (state != null && !state.startsWith(ACCESS_RULE_VIOLATION)) {
        throw failure;
      }
    }
  }

  /** Runs the statements of a pass, and releases it. */
  private static long runPass(long relay, CairnStore store, Connection connection)
      throws SQLException {
    try {
      byte[] rows = null;
      while (true) {
        byte[] given = rows;
        ByteBuffer next = Wire.reader(store.call(at -> Native.relayAdvance(relay, at, given)));
        long count = next.getLong();
        if (!next.hasRemaining()) {
          return count;
        }
        rows = new SqlStatement(next).run(connection);
      }
    } finally {
      Native.relayRelease(relay);
    }
  }

  long pauseMs() {
    return call(Native::outboxPauseMs);
  }

  OutboxMetrics metrics(Connection connection) throws SQLException {
    SqlStatement query = new SqlStatement(Wire.reader(call(Native::outboxMetricsQuery)));
    return new OutboxMetrics(query.run(connection));
  }
}
