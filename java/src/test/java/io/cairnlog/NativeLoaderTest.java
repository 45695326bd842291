package io.cairnlog;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.lang.management.ManagementFactory;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;
import javax.management.ObjectName;
import org.junit.jupiter.api.Test;

/** The places where the loader looks for the library. Each case has its own JVM. */
class NativeLoaderTest extends StoreTestCase {
  private static final String LIBRARY = System.getProperty("cairnlog.test.native");

  /** Loads the library and prints the path of its file. */
  static final class Loader {
    public static void main(String[] arguments) throws Exception {
      try {
        NativeLoader.load();
        NativeLoader.load();
        System.out.println("loaded " + Native.liveObjectCount());
        ObjectName commands = new ObjectName("com.sun.management:type=DiagnosticCommand");
        ManagementFactory.getPlatformMBeanServer()
            .invoke(commands, "vmDynlibs", null, null)
            .toString()
            .lines()
            .filter(line -> line.contains("cairnlog_jni"))
            .map(line -> line.substring(line.indexOf('/')))
            .distinct()
            .forEach(System.out::println);
      } catch (UnsatisfiedLinkError refused) {
        System.out.println(refused.getMessage());
        System.exit(3);
      }
    }
  }

  private String inTemporary() {
    return "-Djava.io.tmpdir=" + directory;
  }

  @Test
  void thePropertyComesFirstAndAlone() throws Exception {
    Said said =
        runJvm(0, List.of("-Dio.cairnlog.library.path=" + LIBRARY, inTemporary()), Loader.class);
    assertTrue(said.contains("loaded 0"), said.toString());
    assertTrue(said.contains(Path.of(LIBRARY).toRealPath().toString()), said.toString());
    try (Stream<Path> extracted = Files.list(directory)) {
      assertEquals(0, extracted.count(), "nothing is extracted then");
    }
    String nowhere = "-Dio.cairnlog.library.path=/nowhere/lib.so";
    said = runJvm(3, List.of(nowhere, inTemporary()), Loader.class);
    assertTrue(said.contains("tried: -Dio.cairnlog.library.path /nowhere/lib.so"), said.toString());
    assertFalse(said.contains("META-INF"), said.toString());
  }

  @Test
  void theJarsLibraryIsExtractedForItsOwnerOnly() throws Exception {
    Said said = runJvm(0, List.of(inTemporary()), Loader.class);
    assertTrue(said.contains(directory.toRealPath() + "/cairnlog-"), said.toString());
    Path place = onlyDirectory();
    assertEquals("rwx------", PosixFilePermissions.toString(Files.getPosixFilePermissions(place)));
    List<Path> files = list(place);
    assertEquals(1, files.size(), files.toString());

    // The next JVM uses the same file, and replaces it if it is damaged.
    runJvm(0, List.of(inTemporary()), Loader.class);
    assertEquals(files, list(place));
    Files.write(files.get(0), new byte[] {1, 2, 3});
    runJvm(0, List.of(inTemporary()), Loader.class);
    assertEquals(Files.size(Path.of(LIBRARY)), Files.size(files.get(0)));

    // The loader does not use a directory to which other users can write.
    Files.setPosixFilePermissions(place, PosixFilePermissions.fromString("rwxrwxrwx"));
    said = runJvm(0, List.of(inTemporary()), Loader.class);
    assertTrue(said.contains("loaded 0"), said.toString());
    assertFalse(said.contains(place.toRealPath() + "/"), said.toString());
  }

  private Path onlyDirectory() throws Exception {
    List<Path> all = list(directory);
    assertEquals(1, all.size(), all.toString());
    return all.get(0);
  }

  private static List<Path> list(Path place) throws Exception {
    try (Stream<Path> files = Files.list(place)) {
      return files.sorted().toList();
    }
  }

  @Test
  void aFailureListsEveryPlace() throws Exception {
    Path none = directory.resolve("none");
    List<String> options = List.of("-Djava.io.tmpdir=" + none, "-Djava.library.path=/nowhere");
    Said said = runJvm(3, options, Loader.class);
    String resource = "jar:/META-INF/native/" + NativeLoader.platform() + "/";
    assertTrue(said.contains(resource), said.toString());
    assertTrue(said.contains("cannot be extracted"), said.toString());
    assertTrue(said.contains("java.library.path /nowhere"), said.toString());
  }

  /** The texts are those of glibc and musl for a file on a mount with the option noexec. */
  @Test
  void aDirectoryWithoutProgramsHasACure() {
    String cure = "-Djava.io.tmpdir=DIRECTORY";
    String[] refusals = {
      "/tmp/a.so: /tmp/a.so: failed to map segment from shared object",
      "/tmp/a.so: Error loading shared library /tmp/a.so: Operation not permitted",
    };
    for (String refusal : refusals) {
      assertTrue(NativeLoader.cureFor(refusal).contains(cure), refusal);
    }
    assertEquals("", NativeLoader.cureFor("/tmp/a.so: invalid ELF header"));
  }

  /** Mounts such a directory, in a namespace of its own. */
  @Test
  @NeedsLinux("a mount in a namespace")
  void theErrorOfSuchADirectoryNamesTheCure() throws Exception {
    List<String> java = new ArrayList<>();
    java.addAll(List.of("unshare", "--map-root-user", "--mount", "sh", "-c"));
    java.add("mount -t tmpfs -o noexec none \"$0\" || exit 9; exec \"$@\"");
    java.add(directory.toString());
    if (!canRun(java)) {
      System.out.println("*** LEFT OUT: a directory without programs: it cannot be mounted ***");
      return;
    }
    java.addAll(JAVA);
    String nowhere = "-Djava.library.path=/nowhere";
    Said said = runJvm(java, 3, List.of(inTemporary(), nowhere), Loader.class);
    String cure = "programs cannot run from there; name another directory with -Djava.io.tmpdir=";
    assertTrue(said.contains(cure), said.toString());
  }

  private static boolean canRun(List<String> command) throws InterruptedException {
    try {
      return new ProcessBuilder(command).start().waitFor() == 0;
    } catch (IOException missing) {
      return false;
    }
  }

  @Test
  void theLibraryPathComesLast() throws Exception {
    Path none = directory.resolve("none");
    Said said =
        runJvm(
            0,
            List.of(
                "-Djava.io.tmpdir=" + none,
                "-Djava.library.path=" + Path.of(LIBRARY).getParent()),
            Loader.class);
    assertTrue(said.contains("loaded 0"), said.toString());
  }
}
