package io.cairnlog;

/** The progress of opening a store. */
public final class RecoveryProgress {
  private static final RecoveryPhase[] PHASES = RecoveryPhase.values();

  private final RecoveryPhase phase;
  private final long bytesDone;
  private final long bytesTotal;

  private RecoveryProgress(RecoveryPhase phase, long bytesDone, long bytesTotal) {
    this.phase = phase;
    this.bytesDone = bytesDone;
    this.bytesTotal = bytesTotal;
  }

  /** Calls the listener for progress.rs. Returns whether to call it again. */
  private static boolean tell(
      RecoveryProgressListener listener, int phase, long bytesDone, long bytesTotal) {
    RecoveryProgress progress = new RecoveryProgress(PHASES[phase], bytesDone, bytesTotal);
    return LentThreads.callBack(() -> progress.tell(listener));
  }

  private boolean tell(RecoveryProgressListener listener) {
    try {
      listener.told(this);
      return true;
    } catch (Throwable failure) {
      Diagnostics.report(
          "the listener failed that was told " + this + "; it is told nothing more", failure);
      return false;
    }
  }

  /** Returns the phase. */
  public RecoveryPhase phase() {
    return phase;
  }

  /** Returns how many bytes of the log are done in this phase. */
  public long bytesDone() {
    return bytesDone;
  }

  /**
   * Returns how many bytes of the log this phase has to read, at least {@link #bytesDone()}. In the
   * last call of {@link RecoveryPhase#LOG} it can be smaller than before, because free space at the
   * end of the log counts until then.
   */
  public long bytesTotal() {
    return bytesTotal;
  }

  /** Returns whether this is the last call of its phase. */
  public boolean isComplete() {
    return bytesDone == bytesTotal;
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof RecoveryProgress that
        && that.phase == phase
        && that.bytesDone == bytesDone
        && that.bytesTotal == bytesTotal;
  }

  @Override
  public int hashCode() {
    return 31 * (31 * phase.hashCode() + Long.hashCode(bytesDone)) + Long.hashCode(bytesTotal);
  }

  @Override
  public String toString() {
    return String.format(
        "RecoveryProgress[%s, bytesDone=%s, bytesTotal=%s]",
        phase, bytesDone, bytesTotal);
  }
}
