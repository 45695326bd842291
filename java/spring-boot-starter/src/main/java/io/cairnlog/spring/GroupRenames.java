package io.cairnlog.spring;

import io.cairnlog.CairnStore;
import io.cairnlog.spring.GroupOwners.Owner;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Function;
import java.util.stream.Stream;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.util.Assert;

/** Finds the groups that an application has renamed, from its recorded and present listeners. */
final class GroupRenames {
  private static final Log LOG = LogFactory.getLog(CairnListener.class);

  /** An old and a new listener of a topic are paired by the first of these that they share. */
  private static final List<Function<Owner, String>> IDENTITIES =
      List.of(Owner::method, Owner::id, Owner::topic);

  private final CairnStore store;
  private final ClassLoader classes;
  private final List<Owner> recorded;
  private final Map<Owner, ListenerDefinition> present;

  GroupRenames(
      CairnStore store,
      ClassLoader classes,
      List<Owner> recorded,
      Map<Owner, ListenerDefinition> present) {
    this.store = store;
    this.classes = classes;
    this.recorded = recorded;
    this.present = present;
  }

  /** Returns the old owner for each listener whose group is new, and follows another. */
  Map<Owner, Owner> find() {
    List<Owner> added = new ArrayList<>(present.keySet());
    added.removeIf(this::hasTopic);
    List<Owner> abandoned = new ArrayList<>(recorded);
    abandoned.removeIf(old -> !isAbandoned(old) || !hasTopic(old));
    Map<Owner, Owner> renames = new HashMap<>();
    for (Function<Owner, String> identity : IDENTITIES) {
      for (Owner listener : List.copyOf(added)) {
        List<Owner> predecessors = matching(abandoned, listener, identity);
        List<Owner> successors = matching(added, listener, identity);
        if (predecessors.isEmpty()) {
          continue;
        }
        added.removeAll(successors);
        abandoned.removeAll(predecessors);
        List<Owner> undecided = successors.stream().filter(this::isUndecided).toList();
        if (!undecided.isEmpty()) {
          Owner next = undecided.getFirst();
          choosePredecessor(predecessors, undecided).ifPresent(old -> renames.put(next, old));
        }
      }
    }
    return renames;
  }

  /**
   * Returns the owners whose listener now has a group that is in the topic already, but has no
   * record. This happens in a rollback, and if a start has ended before it recorded its groups.
   */
  List<Owner> findLeftForExistingGroups() {
    List<Owner> existing = new ArrayList<>(present.keySet());
    existing.removeIf(one -> recorded.stream().anyMatch(one::sharesJobsWith));
    existing.removeIf(one -> present.get(one).namesItsStart() || !hasTopic(one));
    return recorded.stream()
        .filter(old -> !old.isSuperseded() && existing.stream().anyMatch(old::hasMethodOf))
        .filter(old -> present.keySet().stream().noneMatch(old::sharesJobsWith))
        .filter(old -> !old.hasWorkers(store))
        .toList();
  }

  private static List<Owner> matching(
      List<Owner> owners, Owner listener, Function<Owner, String> identity) {
    return owners.stream()
        .filter(one -> one.topic().equals(listener.topic()))
        .filter(one -> identity.apply(one).equals(identity.apply(listener)))
        .toList();
  }

  /** An option that names a group decides nothing once that group has left the topic. */
  private boolean isUndecided(Owner owner) {
    ListenerDefinition listener = present.get(owner);
    return !listener.namesItsStart()
        && Stream.of(listener.replacedGroup(), listener.continuedGroup())
            .noneMatch(named -> named != null && hasTopic(named, owner.topic()));
  }

  private boolean hasTopic(Owner owner) {
    return hasTopic(owner.group(), owner.topic());
  }

  private boolean hasTopic(String group, String topic) {
    if (!store.groups().names().contains(group)) {
      return false;
    }
    // A group has no progress in a topic that has had no job.
    return recorded.stream().anyMatch(one -> one.group().equals(group) && one.topic().equals(topic))
        || store.groups().progress(group).stream().anyMatch(queue -> queue.topic().equals(topic));
  }

  /** Returns whether the group belongs only to this application, which has no listener for it. */
  private boolean isAbandoned(Owner old) {
    boolean isOwn = present.keySet().stream().anyMatch(one -> isSameApplication(one, old));
    boolean isShared = recorded.stream().filter(old::sharesJobsWith).count() > 1;
    boolean isInUse = present.keySet().stream().anyMatch(old::sharesJobsWith);
    boolean isReplaced = present.values().stream().anyMatch(old::isReplacedByOptionOf);
    boolean isOfOtherInstance =
        present.keySet().stream()
            .anyMatch(one -> one.hasMethodOf(old) && one.id().equals(old.id()) && hasTopic(one));
    if (!isOwn || isShared || isInUse || isReplaced || isOfOtherInstance) {
      return false;
    }
    // A listener without a bean in this process can have one in another profile.
    return present.keySet().stream().anyMatch(one -> one.method().equals(old.method()))
        || !ListenerMethod.isInCode(old.method(), CairnListener.class, classes);
  }

  /** An application without a name is known only by the classes of its listeners. */
  private static boolean isSameApplication(Owner one, Owner other) {
    boolean isSameClass =
        ListenerMethod.classOf(one.method()).equals(ListenerMethod.classOf(other.method()));
    return one.application().equals(other.application())
        && (isSameClass || !one.application().isEmpty());
  }

  /** Stops the start if the code has renamed a group, and its jobs cannot be passed on. */
  private Optional<Owner> choosePredecessor(List<Owner> predecessors, List<Owner> successors) {
    Owner next = successors.getFirst();
    // A placeholder can give each instance a group of its own.
    boolean isByPlaceholder =
        predecessors.stream().anyMatch(one -> one.groupInCode().equals(next.groupInCode()));
    List<Owner> candidates = new ArrayList<>(predecessors);
    if (isByPlaceholder && candidates.size() > 1) {
      candidates.removeIf(Owner::isSuperseded);
    }
    Optional<Owner> working = predecessors.stream().filter(it -> it.hasWorkers(store)).findFirst();
    String options = "cairnlog.listeners." + next.id() + ".options.";
    String obstacle;
    if (candidates.size() != 1 || successors.size() > 1) {
      obstacle =
          "it is not clear which of the groups %s replaces which of %s: set %sreplaces"
              .formatted(groupsOf(successors), groupsOf(predecessors), options);
    } else if (working.isPresent()) {
      obstacle =
          "the group %s cannot replace %s, which still has workers: stop them first"
              .formatted(next.group(), working.get().group());
    } else {
      return Optional.of(candidates.getFirst());
    }
    String message =
        "in the topic %s, %s. For an additional group, set %sstart-from"
            .formatted(next.topic(), obstacle, options);
    Assert.state(isByPlaceholder, message);
    LOG.warn(next.group() + " starts as an additional group, because " + message);
    return Optional.empty();
  }

  private static List<String> groupsOf(List<Owner> owners) {
    return owners.stream().map(Owner::group).sorted().toList();
  }
}
