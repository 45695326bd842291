package io.cairnlog;

import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.net.URL;
import java.nio.file.FileAlreadyExistsException;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.attribute.FileAttribute;
import java.nio.file.attribute.PosixFilePermission;
import java.nio.file.attribute.PosixFilePermissions;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;
import java.util.Set;

/**
 * Loads the native library, once in a process. It tries these places in order:
 *
 * <ol>
 * <li>the file that {@code -Dio.cairnlog.library.path} names. If this is set, no other place is
 * tried.
 * <li>the resource {@code META-INF/native/<os>-<arch>[-musl]/} of the jar, which it extracts to a
 * directory that only its owner can enter
 * <li>{@code java.library.path}
 * </ol>
 *
 * <p>Each class loader with this package has a native library of its own, because the virtual
 * machine gives a file to only one of them.
 *
 * <p>It refuses a library with another ABI number. If no place has a usable library, the error
 * lists all that were tried.
 */
final class NativeLoader {
  /** The library file to load instead of searching. */
  static final String PATH_PROPERTY = "io.cairnlog.library.path";

  private static final String LIBRARY = "cairnlog_jni";
  private static final Set<PosixFilePermission> OWNER_ONLY =
      PosixFilePermissions.fromString("rwx------");

  private static final String CURE = "; name another directory with -Djava.io.tmpdir=DIRECTORY";

  private static boolean loaded;

  private NativeLoader() {}

  /** The ABI number of the library. This method and the next are registered before all others. */
  private static native int abiVersion();

  /** Registers the methods of {@link Native}. */
  private static native void registerNatives();

  /** Loads the library if it is not loaded. After a failure, the next call tries again. */
  static synchronized void load() {
    if (loaded) {
      return;
    }
    refuseRelocation();
    List<String> tried = new ArrayList<>();
    String path = System.getProperty(PATH_PROPERTY);
    boolean found =
        path != null
            ? tryFile(Path.of(path), "-D" + PATH_PROPERTY, tried)
            : tryResource(tried) || tryLibraryPath(tried);
    if (!found) {
      throw new UnsatisfiedLinkError(
          "the native library of cairnlog cannot be loaded; tried: " + String.join("; ", tried));
    }
    registerNatives();
    Diagnostics.takeLevel();
    loaded = true;
  }

  private static void refuseRelocation() {
    // A tool that relocates packages also changes their names in texts, but not this one.
    String own = String.join(".", "io", "cairnlog");
    String found = NativeLoader.class.getPackageName();
    if (!found.equals(own)) {
      throw new UnsatisfiedLinkError(
          String.format(
              "the package %s was relocated (shaded, renamed) to %s, where its native library"
                  + " cannot find it; exclude %1$s from the relocation",
              own, found));
    }
  }

  /** Loads a file, or a copy of it if another class loader has the file. */
  private static boolean tryFile(Path file, String origin, List<String> tried) {
    return loadFile(file, origin, tried) || isTaken(tried) && tryCopy(file, origin, tried);
  }

  @SuppressWarnings("restricted")
  private static boolean loadFile(Path file, String origin, List<String> tried) {
    try {
      System.load(file.toAbsolutePath().toString());
      return checkAbi(origin + " " + file, tried);
    } catch (UnsatisfiedLinkError refused) {
      String reason = String.valueOf(refused.getMessage());
      String cure = origin.endsWith(" at") ? cureFor(reason) : "";
      tried.add(origin + " " + file + " (" + reason + cure + ")");
      return false;
    }
  }

  /** Returns whether the last try has failed because another class loader has the file. */
  private static boolean isTaken(List<String> tried) {
    return tried.getLast().contains("another classloader");
  }

  private static boolean tryCopy(Path file, String origin, List<String> tried) {
    try {
      Path copy = Files.createTempFile(ownDirectory(), "copy-", ".so");
      try {
        Files.copy(file, copy, StandardCopyOption.REPLACE_EXISTING);
        if (loadFile(copy, origin + ", a copy at", tried)) {
          return true;
        }
      } finally {
        // It stays loaded.
        Files.delete(copy);
      }
    } catch (IOException refused) {
      tried.add(origin + " (cannot be copied: " + refused + CURE + ")");
    }
    tried.add("without a copy, put the jar into a parent class loader that the applications share");
    return false;
  }

  /**
   * Returns how to fix a failed load, if the cause is a directory that is mounted with the option
   * noexec. The C libraries glibc and musl say it in different words.
   */
  static String cureFor(String reason) {
    if (!reason.contains("failed to map segment") && !reason.contains("Operation not permitted")) {
      return "";
    }
    return ": programs cannot run from there" + CURE;
  }

  private static boolean checkAbi(String place, List<String> tried) {
    int found = abiVersion();
    if (found == Native.ABI_VERSION) {
      return true;
    }
    tried.add(place + " (its ABI number is " + found + ", expected " + Native.ABI_VERSION + ")");
    return false;
  }

  private static boolean tryResource(List<String> tried) {
    String resource = "/META-INF/native/" + platform() + "/" + System.mapLibraryName(LIBRARY);
    URL url = NativeLoader.class.getResource(resource);
    if (url == null) {
      tried.add("jar:" + resource + " (not in the jar)");
      return false;
    }
    try {
      return tryFile(extract(url), "jar:" + resource + " at", tried);
    } catch (IOException refused) {
      tried.add("jar:" + resource + " (cannot be extracted: " + refused + CURE + ")");
      return false;
    }
  }

  @SuppressWarnings("restricted")
  private static boolean tryLibraryPath(List<String> tried) {
    String place = "java.library.path " + System.getProperty("java.library.path");
    try {
      System.loadLibrary(LIBRARY);
      return checkAbi(place, tried);
    } catch (UnsatisfiedLinkError refused) {
      tried.add(place + " (" + refused.getMessage() + ")");
    }
    for (String directory : System.getProperty("java.library.path", "").split(File.pathSeparator)) {
      Path file = Path.of(directory, System.mapLibraryName(LIBRARY));
      if (isTaken(tried) && Files.exists(file)) {
        return tryCopy(file, place, tried);
      }
    }
    return false;
  }

  /** Returns {@code <os>-<arch>}, followed by {@code -musl} if that is the C library. */
  static String platform() {
    String os = System.getProperty("os.name").toLowerCase(Locale.ROOT);
    String name = os.startsWith("mac") ? "macos" : os.startsWith("windows") ? "windows" : "linux";
    String arch = System.getProperty("os.arch");
    String machine = arch.equals("amd64") ? "x86_64" : arch.equals("arm64") ? "aarch64" : arch;
    return name + "-" + machine + (name.equals("linux") && isMusl() ? "-musl" : "");
  }

  /** Returns whether the C library of this process is musl. Its loader is then mapped. */
  private static boolean isMusl() {
    try {
      return Files.readString(Path.of("/proc/self/maps")).contains("/ld-musl-");
    } catch (IOException unknown) {
      return false;
    }
  }

  /** Returns the version of this package from the jar, or "development" outside a jar. */
  private static String version() {
    String version = NativeLoader.class.getPackage().getImplementationVersion();
    return version == null ? "development" : version;
  }

  /**
   * Extracts the library to a directory that only its owner can enter. The file name has a digest
   * of the contents.
   */
  private static Path extract(URL library) throws IOException {
    String digest;
    try (InputStream stream = library.openStream()) {
      digest = digest(stream);
    }
    Path directory = ownDirectory();
    Path file = directory.resolve(System.mapLibraryName(LIBRARY + "-" + digest.substring(0, 16)));
    if (Files.isRegularFile(file, LinkOption.NOFOLLOW_LINKS)) {
      try (InputStream stream = Files.newInputStream(file)) {
        if (digest(stream).equals(digest)) {
          return file;
        }
      }
    }
    Path written = Files.createTempFile(directory, "extracting-", ".tmp");
    try (InputStream stream = library.openStream()) {
      Files.copy(stream, written, StandardCopyOption.REPLACE_EXISTING);
      // The move replaces a damaged file. A process that has loaded the old file keeps it.
      Files.move(
          written, file, StandardCopyOption.ATOMIC_MOVE, StandardCopyOption.REPLACE_EXISTING);
    } finally {
      Files.deleteIfExists(written);
    }
    return file;
  }

  /**
   * Returns a directory whose name has the version and the user. If another user owns or can enter
   * it, creates one with a random name instead.
   */
  private static Path ownDirectory() throws IOException {
    Path parent = Path.of(System.getProperty("java.io.tmpdir"));
    String user = System.getProperty("user.name").replaceAll("[^A-Za-z0-9_.-]", "_");
    Path directory = parent.resolve("cairnlog-" + version() + "-" + user);
    boolean posix = parent.getFileSystem().supportedFileAttributeViews().contains("posix");
    FileAttribute<?>[] attributes =
        posix
            ? new FileAttribute<?>[] {PosixFilePermissions.asFileAttribute(OWNER_ONLY)}
            : new FileAttribute<?>[0];
    try {
      return Files.createDirectory(directory, attributes);
    } catch (FileAlreadyExistsException there) {
      if (isOwnDirectory(directory, posix)) {
        return directory;
      }
      return Files.createTempDirectory(parent, "cairnlog-" + version() + "-", attributes);
    }
  }

  private static boolean isOwnDirectory(Path directory, boolean posix) throws IOException {
    if (!Files.isDirectory(directory, LinkOption.NOFOLLOW_LINKS)) {
      return false;
    }
    if (!posix) {
      return true;
    }
    // Compare with the owner of a new file, because the property user.name can differ from it.
    Path probe = Files.createTempFile("cairnlog-", ".probe");
    try {
      return Files.getOwner(directory, LinkOption.NOFOLLOW_LINKS).equals(Files.getOwner(probe))
          && Files.getPosixFilePermissions(directory, LinkOption.NOFOLLOW_LINKS).equals(OWNER_ONLY);
    } finally {
      Files.delete(probe);
    }
  }

  private static String digest(InputStream stream) throws IOException {
    MessageDigest digest;
    try {
      digest = MessageDigest.getInstance("SHA-256");
    } catch (NoSuchAlgorithmException impossible) {
      throw new IllegalStateException("every Java platform has SHA-256", impossible);
    }
    byte[] piece = new byte[1 << 16];
    for (int read = stream.read(piece); read >= 0; read = stream.read(piece)) {
      digest.update(piece, 0, read);
    }
    return HexFormat.of().formatHex(digest.digest());
  }
}
