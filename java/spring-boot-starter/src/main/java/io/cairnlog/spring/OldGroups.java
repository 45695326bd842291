package io.cairnlog.spring;

import io.cairnlog.Backlog;
import io.cairnlog.CairnException;
import io.cairnlog.CairnStore;
import io.cairnlog.GroupProgress;
import io.cairnlog.spring.GroupOwners.Owner;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;

/** Warns of the groups that have stayed after a rename, because their jobs fill the disk. */
final class OldGroups {
  private static final Log LOG = LogFactory.getLog(CairnListener.class);

  private final CairnStore store;

  /** The recorded and the present listeners that still have their groups. */
  private final List<Owner> users;

  private final List<Owner> old;

  OldGroups(CairnStore store, List<Owner> users, List<Owner> old) {
    this.store = store;
    this.users = users;
    this.old = old;
  }

  /** Logs a warning for each old group that keeps jobs, unless a listener or a worker has it. */
  void warn() {
    for (Owner owner : old) {
      try {
        warnOf(owner);
      } catch (CairnException failure) {
        LOG.warn("the jobs of the old group " + owner.group() + " cannot be counted", failure);
      }
    }
  }

  private void warnOf(Owner owner) {
    if (users.stream().anyMatch(owner::sharesJobsWith)
        || !topicsOf(owner.group()).contains(owner.topic())
        || owner.hasWorkers(store)) {
      return;
    }
    Backlog jobs = store.groups().backlog(owner.group(), owner.topic());
    long count = jobs.ready() + jobs.running() + jobs.scheduled() + jobs.dead();
    if (count > 0) {
      LOG.warn(
          "the old group %s keeps %d jobs of the topic %s, and gets each new one. %s"
              .formatted(owner.group(), count, owner.topic(), adviceFor(owner)));
    }
  }

  /** Says how to delete an old group. If the group is in use, it only loses this topic. */
  String adviceFor(Owner owner) {
    Set<String> inUse = topicsOf(owner.group());
    old.stream().filter(owner::hasGroupOf).map(Owner::topic).forEach(inUse::remove);
    users.stream().filter(owner::hasGroupOf).map(Owner::topic).forEach(inUse::add);
    String command = "cairnlog groups " + store.directory() + " --group " + owner.group();
    return inUse.isEmpty()
        ? "If no other instance needs that group, delete it: " + command + " --delete"
        : "If no other instance needs its jobs in this topic, take the topic away from it: "
            + (command + " --unsubscribe --topic " + owner.topic());
  }

  /** Leaves out the topics of the group's own retries and dead letters. */
  private Set<String> topicsOf(String group) {
    Set<String> topics = new HashSet<>();
    store.groups().progress(group).stream().map(GroupProgress::topic).forEach(topics::add);
    topics.removeAll(List.of("%RETRY%" + group, "%DLQ%" + group));
    return topics;
  }
}
