package io.cairnlog;

/**
 * How an append compresses a body.
 *
 * <p>RocketMQ's client in Java reads both methods from version 4.9.4 on. Most of its other clients
 * read neither, and some of them give the program the compressed bytes without an error.
 */
public enum Compression {
  /** The body is stored as it is. */
  NONE,
  /** LZ4, which is faster. */
  LZ4,
  /** Zstandard, whose result is smaller. */
  ZSTD
}
