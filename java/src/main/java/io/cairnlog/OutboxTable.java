package io.cairnlog;

import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Supplier;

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
    ByteBuffer result = Wire.reader(check(store, message));
    String id = Wire.readText(result);
    new SqlStatement(result).run(connection);
    return id;
  }

  /** Checks a job. Returns its id and the statement that inserts it, encoded. */
  byte[] check(CairnStore store, Message message) {
    int capacity = Math.toIntExact(message.encodedBytes());
    ByteBuffer encoded = ByteBuffer.allocate(capacity).order(ByteOrder.LITTLE_ENDIAN);
    message.write(encoded);
    byte[] request = Arrays.copyOf(encoded.array(), encoded.position());
    return store.call(opened -> call(own -> Native.outboxInsert(own, opened, request)));
  }

  /** What a pass does at its next statement. */
  enum Course {
    CONTINUE,
    /** It only finishes the rows that it has sent. */
    STOP_SENDING,
    END
  }

  /** Makes one pass. One that {@code defers} does not wait for the sync of a cluster. */
  long relay(CairnStore store, Connection connection, boolean defers, Supplier<Course> course)
      throws SQLException {
    relaying.lock();
    try {
      return runPass(call(own -> Native.relayNew(own, defers)), store, connection, course);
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
      runPass(check, store, connection, () -> Course.CONTINUE);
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
  private static long runPass(
      long relay, CairnStore store, Connection connection, Supplier<Course> course)
      throws SQLException {
    try {
      byte[] rows = null;
      while (true) {
        byte[] given = rows;
        ByteBuffer next = Wire.reader(store.call(at -> Native.relayAdvance(relay, at, given)));
        long count = next.getLong();
        Course now = course.get();
        if (!next.hasRemaining() || now == Course.END) {
          return count;
        }
        if (now == Course.STOP_SENDING) {
          Native.relayStopSending(relay);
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
