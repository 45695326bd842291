package io.cairnlog.spring;

import io.cairnlog.CairnException;
import io.cairnlog.CairnStore;
import io.cairnlog.WorkerInfo;
import java.util.ArrayList;
import java.util.List;

/** The workers in the groups of an application, from all processes. */
final class PresentWorkers {
  private final CairnStore store;
  private final List<String> groups;

  /** One element for each worker, because processes in containers can have the same id. */
  private List<Long> processes = List.of();

  PresentWorkers(CairnStore store, List<ListenerDefinition> listeners) {
    this.store = store;
    this.groups = listeners.stream().map(ListenerDefinition::group).distinct().toList();
    look();
  }

  /** Returns whether a worker has left since the last call. */
  boolean hasOneLeft() {
    List<Long> gone = new ArrayList<>(processes);
    look();
    processes.forEach(gone::remove);
    return !gone.isEmpty();
  }

  private void look() {
    try {
      processes =
          groups.stream()
              .flatMap(group -> store.workers(group).stream())
              .mapToLong(WorkerInfo::process)
              .boxed()
              .toList();
    } catch (CairnException unknown) {
      // A cluster lists no workers. On a directory, the next look tries again.
    }
  }
}
