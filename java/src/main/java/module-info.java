/** A durable message log inside your program, in the file format of Apache RocketMQ. */
module io.cairnlog {
  requires java.management;
  // Only Outbox needs it.
  requires static transitive java.sql;

  exports io.cairnlog;
}
