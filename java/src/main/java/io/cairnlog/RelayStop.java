package io.cairnlog;

/** The engine's stop of a relay in the background. */
final class RelayStop extends NativeHandle {
  RelayStop(CairnStore store) {
    super(
        new State(
            Native.relayStopNew(Wire.utf8(store.directory().toString())),
            Native::relayStopRelease,
            "relay"));
  }

  /** Asks for a last pass. Returns the milliseconds to wait for it. */
  long request() {
    return callOr(Native::relayStopRequest, () -> 0L);
  }

  /** Ends the relay before its next statement. */
  void abandon() {
    closeWith(Native::relayStopAbandon);
  }

  /** If so, the relay must not pause. */
  boolean isRequested() {
    return callOr(Native::relayStopIsRequested, () -> true);
  }

  boolean isOver() {
    return callOr(Native::relayStopIsOver, () -> true);
  }

  /** Returns false if the relay must end. */
  boolean beginPass() {
    return callOr(Native::relayStopBeginPass, () -> false);
  }
}
