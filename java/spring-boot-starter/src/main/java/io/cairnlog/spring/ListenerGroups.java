package io.cairnlog.spring;

import io.cairnlog.CairnException;
import io.cairnlog.CairnStore;
import io.cairnlog.ConsumerOptions;
import io.cairnlog.spring.GroupOwners.Owner;
import java.io.IOException;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.context.ApplicationContext;

/**
 * Creates the groups of all listeners, also of those that are turned off, and so checks their names
 * and options. A group would miss the jobs that retention deletes before it exists.
 *
 * <p>It also follows renames. An {@link Owner} records which listener method had which consumer
 * group at the last start. If a listener has another group now, the new group begins with the
 * unfinished jobs of the previous one, in one of two ways:
 *
 * <ul>
 *   <li>It <em>replaces</em> the previous group, which leaves the topic.
 *   <li>It <em>continues</em> the previous group, which stays in the topic, because another
 *       instance of the application may still use it. Such a group is called <em>old</em>, and each
 *       start warns of it.
 * </ul>
 */
final class ListenerGroups {
  private static final Log LOG = LogFactory.getLog(CairnListener.class);

  private final CairnStore store;
  private final ClassLoader classes;
  private final GroupOwners owners;
  private final String application;
  private final Map<Owner, ListenerDefinition> listeners = new LinkedHashMap<>();
  private final List<Owner> stored;

  /** The owners whose groups leave their topics in this start. */
  private final List<Owner> replaced = new ArrayList<>();

  /** The owners whose groups become old ones in this start. */
  private final List<Owner> leftBehind = new ArrayList<>();

  ListenerGroups(CairnStore store, List<ListenerDefinition> all, ApplicationContext context) {
    this.store = store;
    this.classes = context.getClassLoader();
    this.owners = new GroupOwners(store.directory());
    this.application = context.getEnvironment().getProperty("spring.application.name", "");
    all.forEach(listener -> listeners.put(Owner.of(application, listener), listener));
    this.stored = readOwners();
  }

  void create() {
    Map<Owner, Owner> renames = findRenames();
    // An additional group joins first, so that its start does not depend on a group that has left.
    Function<Owner, Boolean> followsGroup =
        owner -> renames.containsKey(owner) || listeners.get(owner).replacedGroup() != null;
    listeners.keySet().stream()
        .sorted(Comparator.comparing(followsGroup))
        .forEach(owner -> join(owner, renames.get(owner)));
    // A cluster has no directory, and cannot replace a group.
    if (Files.isDirectory(store.directory())) {
      updateOwners();
    }
  }

  void warnOfOldGroups() {
    oldGroups().warn();
  }

  private OldGroups oldGroups() {
    List<Owner> users = new ArrayList<>(listeners.keySet());
    List<Owner> old = new ArrayList<>();
    for (Owner owner : recorded()) {
      if (!owner.isOld() && !leftBehind.contains(owner)) {
        users.add(owner);
      } else if (owner.application().equals(application)) {
        old.add(owner);
      }
    }
    return new OldGroups(store, users, old);
  }

  private List<Owner> recorded() {
    return stored.stream().map(this::withPresentMethod).toList();
  }

  /** Returns the old owner for each new group that follows another. Also finds the rollbacks. */
  private Map<Owner, Owner> findRenames() {
    List<Owner> recorded = recorded().stream().filter(owner -> !owner.isOld()).toList();
    if (recorded.isEmpty()) {
      return Map.of();
    }
    GroupRenames finder = new GroupRenames(store, classes, recorded, listeners);
    leftBehind.addAll(finder.findLeftForExistingGroups());
    Map<Owner, Owner> renames = finder.find();
    renames.forEach((next, old) -> (staysBeside(old, next) ? leftBehind : replaced).add(old));
    return renames;
  }

  /**
   * Returns whether the new group continues the previous one, and does not replace it. If a
   * configuration property names the group, another instance can still have its previous value. And
   * a group that may still have the topic cannot replace another.
   */
  private boolean staysBeside(Owner old, Owner next) {
    boolean returns = stored.stream().anyMatch(one -> one.isOld() && one.sharesJobsWith(next));
    return old.isNamedByProperty(next) || returns && exists(next);
  }

  private boolean exists(Owner owner) {
    return store.groups().names().contains(owner.group());
  }

  /** A listener stays the same if its bean becomes a subclass or a superclass. */
  private Owner withPresentMethod(Owner old) {
    if (listeners.keySet().stream().anyMatch(old::hasMethodOf)) {
      return old;
    }
    return listeners.values().stream()
        .filter(one -> one.topic().equals(old.topic()))
        .filter(one -> one.method().isKnownAs(old.method(), classes))
        .map(one -> old.withMethod(one.method().toString()))
        .findFirst()
        .orElse(old);
  }

  private boolean hasOtherGroupNow(Owner old) {
    return listeners.keySet().stream().anyMatch(old::hasMethodOf)
        && listeners.keySet().stream().noneMatch(old::sharesJobsWith);
  }

  /** Joins and leaves a group. {@code old} is null unless it follows another group. */
  private void join(Owner owner, Owner old) {
    ListenerDefinition listener = listeners.get(owner);
    try {
      if (old == null) {
        join(listener.options());
      } else if (replaced.contains(old)) {
        replaceGroup(listener, old);
      } else {
        continueGroup(listener, old);
      }
    } catch (CairnException failure) {
      throw ListenerDefinition.illegal(listener.method(), failure);
    }
  }

  private void join(ConsumerOptions options) {
    store.groups().consumer(options).close();
  }

  private void replaceGroup(ListenerDefinition listener, Owner old) {
    join(listener.optionsToReplace(old.group()));
    String message =
        "the group %1$s replaces %2$s in the topic %3$s, and begins with its unfinished jobs."
            + " The old group keeps its dead letters and its other topics. When you do not need"
            + " it, delete it: cairnlog groups %4$s --group %2$s --delete";
    LOG.warn(message.formatted(listener.group(), old.group(), listener.topic(), store.directory()));
  }

  private void continueGroup(ListenerDefinition listener, Owner old) {
    join(listener.optionsToContinue(old.group()));
    String message =
        "in the topic %s, the group %s begins with the unfinished jobs of %s."
            + " The old group stays, and keeps each job. %s";
    String advice = oldGroups().adviceFor(old);
    LOG.warn(message.formatted(listener.topic(), listener.group(), old.group(), advice));
  }

  private List<Owner> readOwners() {
    try {
      return owners.readAll();
    } catch (IOException failure) {
      LOG.warn("the recorded groups cannot be read, so a renamed one counts as new", failure);
      return List.of();
    }
  }

  /** A worker must still start on a full disk, because its work frees space. */
  private void updateOwners() {
    try {
      for (Owner entry : stored) {
        updateOwner(entry);
      }
      for (Owner owner : listeners.keySet()) {
        if (!stored.contains(owner) && !listeners.get(owner).isBroadcasting()) {
          owners.write(owner);
        }
      }
    } catch (IOException failure) {
      LOG.warn("the groups cannot be recorded; start once more before you rename one", failure);
    }
  }

  private void updateOwner(Owner entry) throws IOException {
    Owner owner = withPresentMethod(entry);
    if (owner.isOld()) {
      if (!exists(owner)) {
        owners.remove(owner);
      }
    } else if (leftBehind.contains(owner)) {
      owners.write(entry.asOld());
    } else if (replaced.contains(owner)
        || listeners.values().stream().anyMatch(owner::isReplacedByOptionOf)) {
      owners.remove(owner);
    } else if (!owner.isSuperseded() && hasOtherGroupNow(owner)) {
      owners.write(entry.superseded());
    }
  }
}
