package io.cairnlog;

import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;

/**
 * Why a call failed. A failed future has it as its cause.
 *
 * <p>The message names the file, the offset, the expected and the found value, as far as there are
 * any. Subclasses exist for causes that programs often handle. {@link #status()} tells all others
 * apart.
 */
public class CairnException extends RuntimeException {
  private static final long serialVersionUID = 1L;

  private final Status status;
  private final int statusCode;
  private final int osCode;
  private final String path;
  private final long offset;
  private final transient List<AppendResult> appended;

  CairnException(Failure failure) {
    super(failure.message);
    this.status = Status.fromCode(failure.statusCode);
    this.statusCode = failure.statusCode;
    this.osCode = failure.osCode;
    this.path = failure.path;
    this.offset = failure.offset;
    this.appended = failure.appended;
  }

  /** Returns the status, or {@link Status#INTERNAL} if this version does not know its number. */
  public final Status status() {
    return status;
  }

  /** Returns the number of the status. */
  public final int statusCode() {
    return statusCode;
  }

  /** Returns the error number of the system call that failed, or 0 if none failed. */
  public final int osCode() {
    return osCode;
  }

  /** Returns the file or directory that the error is about. Empty if there is none. */
  public final Optional<Path> path() {
    return Optional.ofNullable(path).map(Path::of);
  }

  /**
   * Returns the offset that the error is about. For the log this is a physical offset, otherwise a
   * position in a file or an argument, in bytes. Empty if there is none.
   */
  public final OptionalLong offset() {
    return offset < 0 ? OptionalLong.empty() : OptionalLong.of(offset);
  }

  /**
   * Returns the positions of the messages that are in the log although the call failed. Empty if
   * nothing was appended.
   *
   * <p>After {@link Status#FLUSH_TIMEOUT} this is the message, which may not be durable yet. After
   * {@link CairnStore#appendAll(List)} these are all messages before the refused one. Do not append
   * them again.
   */
  public final List<AppendResult> appended() {
    return appended == null ? List.of() : appended;
  }

  /** Returns this error for a call that has appended these messages before it. */
  final CairnException after(List<AppendResult> earlier) {
    return new Failure(statusCode, osCode, getMessage(), path, offset, earlier).toException();
  }

  /** Makes the exception of an error. boundary.rs calls this method, and throws the exception. */
  static Throwable fromNative(
      int statusCode, int osCode, String message, String path, long offset, byte[] appended) {
    ByteBuffer results = Wire.reader(appended);
    if (statusCode == Status.INTERNAL.code()) {
      // The engine has logged more about it, perhaps without an open store.
      Diagnostics.start();
    }
    return new Failure(
            statusCode, osCode, message, path, offset, AppendResult.readRemaining(results))
        .toException();
  }

  /**
   * Reads the error that boundary.rs writes after the status. With {@code withAppended}, the
   * position of an appended message can follow.
   */
  static CairnException read(int statusCode, ByteBuffer from, boolean withAppended) {
    int osCode = from.getInt();
    String message = Wire.readText(from);
    String path = Wire.readOptionalText(from);
    long offset = from.getLong();
    List<AppendResult> appended =
        withAppended && Wire.readFlag(from) ? List.of(AppendResult.read(from)) : List.of();
    return new Failure(statusCode, osCode, message, path, offset, appended).toException();
  }

  /** Reads whether there is an error, and then the error. */
  static Optional<CairnException> readOptional(ByteBuffer from) {
    return Wire.readFlag(from) ? Optional.of(read(from.getInt(), from, false)) : Optional.empty();
  }

  /** The fields of an exception. */
  static final class Failure {
    private final int statusCode;
    private final int osCode;
    private final String message;
    private final String path;
    private final long offset;
    private final List<AppendResult> appended;

    Failure(
        int statusCode,
        int osCode,
        String message,
        String path,
        long offset,
        List<AppendResult> appended) {
      this.statusCode = statusCode;
      this.osCode = osCode;
      this.message = message;
      this.path = path;
      this.offset = offset;
      this.appended = appended;
    }

    /** A failure that the Java package found, not the engine. */
    Failure(Status status, String message) {
      this(status.code(), 0, message, null, -1, List.of());
    }

    /**
     * Makes the exception. A status without a class of its own gets the class of its range, also if
     * this version does not know the status.
     */
    CairnException toException() {
      return switch (Status.fromCode(statusCode)) {
        case STORE_CLOSED -> new StoreClosedException(this);
        case STORE_LOCKED -> new StoreLockedException(this);
        case FENCED -> new StoreFencedException(this);
        case CONFLICT -> new ConflictException(this);
        default -> ofItsRange();
      };
    }

    private CairnException ofItsRange() {
      if (statusCode >= 200 && statusCode < 300) {
        return new StorageException(this);
      }
      if (statusCode >= 300 && statusCode < 400) {
        return new CorruptionException(this);
      }
      return new CairnException(this);
    }
  }
}
