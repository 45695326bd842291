package io.cairnlog.spring;

import io.cairnlog.CairnStore;
import java.util.List;

/**
 * Pauses and resumes the application's listeners. A pause holds in all processes, and survives a
 * restart. A cluster refuses it.
 *
 * <p>The methods throw an {@link IllegalArgumentException} if no listener has the id.
 */
public class CairnListeners {
  private final CairnStore store;
  private final ListenerLifecycle lifecycle;

  CairnListeners(CairnStore store, ListenerLifecycle lifecycle) {
    this.store = store;
    this.lifecycle = lifecycle;
  }

  /** Returns the ids of all listeners, also of those that are turned off in this process. */
  public List<String> ids() {
    return lifecycle.definitions().stream().map(ListenerDefinition::id).toList();
  }

  /** Lets a listener get no more jobs. Its running jobs finish, and appends continue. */
  public void pause(String id) {
    ListenerDefinition listener = find(id);
    store.pause(listener.group(), listener.topic());
  }

  /** Ends the pause of a listener. */
  public void resume(String id) {
    ListenerDefinition listener = find(id);
    store.resume(listener.group(), listener.topic());
  }

  /** Returns whether a listener is paused. */
  public boolean isPaused(String id) {
    ListenerDefinition listener = find(id);
    return store.groups().backlog(listener.group(), listener.topic()).paused();
  }

  private ListenerDefinition find(String id) {
    return lifecycle.definitions().stream()
        .filter(listener -> listener.id().equals(id))
        .findFirst()
        .orElseThrow(
            () -> new IllegalArgumentException("no listener is " + id + "; the ids are " + ids()));
  }
}
