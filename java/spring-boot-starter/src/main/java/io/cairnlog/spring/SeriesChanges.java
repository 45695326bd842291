package io.cairnlog.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.nio.file.attribute.PosixFilePermission.OTHERS_READ;

import io.cairnlog.CairnException;
import io.cairnlog.CairnStore;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.attribute.PosixFilePermissions;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;

/**
 * Tells when a process with other schedules has gone, such as an old one that has restarted in a
 * deployment.
 *
 * <p>A process that changes a series writes its id into a file. One that ends a series also leaves
 * an empty file as a mark. An operator does neither, so no running process undoes that.
 */
final class SeriesChanges {
  /** A process changes the series before it joins its groups. Then it has joined, or gone. */
  private static final Duration JOIN_TIME = Duration.ofSeconds(5);

  private final CairnStore store;
  private final List<String> groups;
  private final Path file;
  private String changeAtUpdate = "";
  private String changeSeen = "";
  private long seenAt;

  /** One element for each worker, because processes in containers can have the same id. */
  private List<String> processes = List.of();

  SeriesChanges(CairnStore store, String name, List<ListenerDefinition> listeners) {
    this.store = store;
    this.groups = listeners.stream().map(ListenerDefinition::group).distinct().toList();
    this.file = store.directory().resolve("schedules").resolve(name);
  }

  synchronized void beginUpdate() {
    changeAtUpdate = readChange();
    lookAtWorkers();
  }

  /** Removes the mark of a series. Returns whether there was one. */
  synchronized boolean takeMark(String topic) {
    return markOf(topic).toFile().delete();
  }

  synchronized void setMark(String topic) {
    try {
      makeDirectory();
      Files.writeString(markOf(topic), "");
    } catch (IOException failure) {
      // A cluster has no directory, and a worker must also start on a full disk.
    }
  }

  private Path markOf(String topic) {
    byte[] series = (topic + " " + file.getFileName()).getBytes(UTF_8);
    return file.resolveSibling("ended-" + UUID.nameUUIDFromBytes(series));
  }

  private void makeDirectory() throws IOException {
    if (file.getParent().toFile().mkdir()) {
      var rights = Files.getPosixFilePermissions(store.directory());
      Path checkpoint = store.directory().resolve("checkpoint");
      if (!Files.getPosixFilePermissions(checkpoint).contains(OTHERS_READ)) {
        rights.removeAll(PosixFilePermissions.fromString("------rwx"));
      }
      Files.setPosixFilePermissions(file.getParent(), rights);
    }
  }

  synchronized void recordChange() {
    String change = ProcessHandle.current().pid() + " " + UUID.randomUUID();
    Path next = file.resolveSibling(change);
    try {
      makeDirectory();
      Files.move(Files.writeString(next, change), file, StandardCopyOption.ATOMIC_MOVE);
      changeAtUpdate = change;
    } catch (IOException failure) {
      // A cluster has no directory, and a worker must also start on a full disk.
      next.toFile().delete();
    }
  }

  /** The file names only the last change, so any worker that leaves can have made one. */
  synchronized boolean needsUpdate() {
    List<String> gone = new ArrayList<>(processes);
    lookAtWorkers();
    processes.forEach(gone::remove);
    String change = readChange();
    if (!change.equals(changeSeen)) {
      changeSeen = change;
      seenAt = System.nanoTime();
    }
    boolean isGone =
        !processes.contains(change.split(" ", 2)[0])
            && System.nanoTime() - seenAt > JOIN_TIME.toNanos();
    return !change.equals(changeAtUpdate) && (isGone || !gone.isEmpty());
  }

  private void lookAtWorkers() {
    try {
      processes =
          groups.stream()
              .flatMap(group -> store.workers(group).stream())
              .map(worker -> String.valueOf(worker.process()))
              .toList();
    } catch (CairnException unknown) {
      // A cluster lists no workers. On a directory, the next look tries again.
    }
  }

  private String readChange() {
    try {
      return Files.readString(file);
    } catch (IOException missing) {
      return changeAtUpdate;
    }
  }
}
