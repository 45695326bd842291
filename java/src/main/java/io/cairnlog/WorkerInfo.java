// `make generated` writes this file from tools/bindings/table.py.
package io.cairnlog;

import java.nio.ByteBuffer;
import java.util.List;

/** A present consumer or listener of a group. */
public final class WorkerInfo {
  private final long process;
  private final List<String> topics;
  private final List<String> running;

  WorkerInfo(ByteBuffer from) {
    process = from.getLong();
    topics = Wire.readList(from, Wire::readText);
    running = Wire.readList(from, Wire::readText);
  }

  /** Returns the id of its process. */
  public long process() {
    return process;
  }

  /** Returns the topics, sorted by name. */
  public List<String> topics() {
    return topics;
  }

  /** Returns the ids of its running jobs. */
  public List<String> running() {
    return running;
  }

  @Override
  public String toString() {
    return "WorkerInfo[process=" + process
        + ", topics=" + topics.size()
        + ", running=" + running.size()
        + "]";
  }
}
