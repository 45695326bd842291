package io.cairnlog.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.nio.file.StandardCopyOption.ATOMIC_MOVE;
import static java.nio.file.StandardOpenOption.CREATE_NEW;
import static java.nio.file.StandardOpenOption.SYNC;

import io.cairnlog.CairnStore;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import java.util.UUID;

/**
 * Records which listener of which application has a group, in the folder {@code spring} of the
 * store's directory. Each entry has a file of its own, so that processes need no lock.
 */
final class GroupOwners {
  private static final String SUFFIX = ".properties";

  /**
   * A listener as it was at its last start.
   *
   * @param application empty if the application has no name
   * @param groupInCode the group in the annotation, with its placeholders
   * @param topicInCode the same for the topic. Empty in a record of version 0.3.0
   * @param isSuperseded whether the listener has started with another group since then
   * @param isOld whether that was a rename, after which this group has stayed in the topic
   */
  record Owner(
      String application,
      String topic,
      String group,
      String id,
      String method,
      String groupInCode,
      String topicInCode,
      boolean isSuperseded,
      boolean isOld) {

    static Owner of(String application, ListenerDefinition listener) {
      return new Owner(
          application,
          listener.topic(),
          listener.group(),
          listener.id(),
          listener.method().toString(),
          listener.method().listener().group(),
          listener.method().listener().topic(),
          false,
          false);
    }

    Owner withMethod(String name) {
      return new Owner(
          application, topic, group, id, name, groupInCode, topicInCode, isSuperseded, isOld);
    }

    Owner superseded() {
      return new Owner(
          application, topic, group, id, method, groupInCode, topicInCode, true, isOld);
    }

    Owner asOld() {
      return new Owner(application, topic, group, id, method, groupInCode, topicInCode, true, true);
    }

    /**
     * Returns whether a placeholder has named the group, or the topic whose name it has by default.
     * If the record lacks the topic's text, that of the next listener counts.
     */
    boolean isNamedByProperty(Owner next) {
      String topicText = topicInCode.isEmpty() ? next.topicInCode : topicInCode;
      return !group.equals(groupInCode.isEmpty() ? topicText : groupInCode);
    }

    boolean hasWorkers(CairnStore store) {
      return store.workers(group).stream().anyMatch(worker -> worker.topics().contains(topic));
    }

    boolean hasGroupOf(Owner other) {
      return group.equals(other.group);
    }

    boolean hasMethodOf(Owner other) {
      return application.equals(other.application)
          && topic.equals(other.topic)
          && method.equals(other.method);
    }

    boolean isReplacedByOptionOf(ListenerDefinition listener) {
      return topic.equals(listener.topic()) && group.equals(listener.replacedGroup());
    }

    boolean sharesJobsWith(Owner other) {
      return topic.equals(other.topic) && group.equals(other.group);
    }
  }

  private final Path folder;

  GroupOwners(Path store) {
    this.folder = store.resolve("spring");
  }

  List<Owner> readAll() throws IOException {
    List<Owner> owners = new ArrayList<>();
    if (!Files.isDirectory(folder)) {
      return owners;
    }
    try (DirectoryStream<Path> files = Files.newDirectoryStream(folder, "*" + SUFFIX)) {
      for (Path file : files) {
        try (InputStream content = Files.newInputStream(file)) {
          owners.add(read(content));
        } catch (NoSuchFileException removed) {
          // Another process has just replaced this group.
        }
      }
    }
    return owners;
  }

  private static Owner read(InputStream content) throws IOException {
    Properties values = new Properties();
    values.load(content);
    return new Owner(
        values.getProperty("application", ""),
        values.getProperty("topic", ""),
        values.getProperty("group", ""),
        values.getProperty("id", ""),
        values.getProperty("method", ""),
        values.getProperty("groupInCode", ""),
        values.getProperty("topicInCode", ""),
        Boolean.parseBoolean(values.getProperty("superseded")),
        Boolean.parseBoolean(values.getProperty("old")));
  }

  void write(Owner owner) throws IOException {
    Properties values = new Properties();
    values.setProperty("application", owner.application);
    values.setProperty("topic", owner.topic);
    values.setProperty("group", owner.group);
    values.setProperty("id", owner.id);
    values.setProperty("method", owner.method);
    values.setProperty("groupInCode", owner.groupInCode);
    values.setProperty("topicInCode", owner.topicInCode);
    values.setProperty("superseded", Boolean.toString(owner.isSuperseded));
    values.setProperty("old", Boolean.toString(owner.isOld));
    Path draft = Files.createDirectories(folder).resolve(UUID.randomUUID() + ".tmp");
    try {
      try (OutputStream content = Files.newOutputStream(draft, CREATE_NEW, SYNC)) {
        values.store(content, null);
      }
      Files.move(draft, fileOf(owner), ATOMIC_MOVE);
    } finally {
      Files.deleteIfExists(draft);
    }
  }

  void remove(Owner owner) throws IOException {
    Files.deleteIfExists(fileOf(owner));
  }

  /** The three names together can be too long for the name of a file. */
  private Path fileOf(Owner owner) {
    String key = String.join(" ", owner.topic, owner.group, owner.application);
    return folder.resolve(UUID.nameUUIDFromBytes(key.getBytes(UTF_8)) + SUFFIX);
  }
}
