package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.cairnlog.modular.Program;
import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.net.URISyntaxException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;

/** A program that has no outbox needs no optional module: on the module path, and in an image. */
class ModuleTest extends StoreTestCase {
  /** The classes of the outbox, which may need java.sql. */
  private static final Set<String> OF_OUTBOX =
      Set.of("Database", "Outbox", "OutboxTable", "OwnConnection", "RelayThread", "SqlStatement");

  private static final String PACKAGE = "io.cairnlog.";
  private static final String MAIN = "app/" + Program.class.getName();

  /** The classes that each class of the package names. */
  private static final Map<String, Set<String>> NAMED = new TreeMap<>();

  @BeforeAll
  static void findDependencies() throws Exception {
    for (String line : tool("jdeps", "-verbose:class", "-filter:none", library()).split("\n")) {
      String[] words = line.strip().split("\\s+");
      if (words[0].startsWith(PACKAGE) && words[1].equals("->")) {
        NAMED.computeIfAbsent(words[0], name -> new TreeSet<>()).add(words[2]);
      }
    }
    assertTrue(NAMED.size() > 100, NAMED.keySet().toString());
  }

  @Test
  void onlyTheOutboxAndJmxNeedMoreThanTheBaseModule() throws Exception {
    Set<String> needs = new TreeSet<>();
    for (String user : classesOutsideTheOutbox()) {
      for (String used : NAMED.get(user)) {
        Class<?> type = Class.forName(used, false, getClass().getClassLoader());
        String module = type.getModule().getName();
        if (used.startsWith(PACKAGE) ? isOfOutbox(used) : !module.equals("java.base")) {
          needs.add(user + " needs " + (used.startsWith(PACKAGE) ? used : module));
        }
      }
    }
    assertEquals(Set.of("io.cairnlog.MetricsBean needs java.management"), needs);
  }

  @Test
  void aProgramRunsOnTheModulePath() throws Exception {
    runProgram(JAVA.get(0), "io.cairnlog", "--module-path", modulePath(), "--module", MAIN);
  }

  @Test
  void aProgramRunsInAnImage() throws Exception {
    Path image = directory.resolve("image");
    tool("jlink", "--module-path", modulePath(), "--add-modules", "app", "--output", "" + image);
    runProgram(image + "/bin/java", "io.cairnlog", "--module", MAIN);
  }

  @Test
  void aProgramRunsOnTheClassPathWithOnlyTheBaseModule() throws Exception {
    String path = library() + File.pathSeparator + locationOf(Program.class);
    String main = Program.class.getName();
    runProgram(JAVA.get(0), "ALL-UNNAMED", "--limit-modules", "java.base", "-cp", path, main);
  }

  private static boolean isOfOutbox(String name) {
    return OF_OUTBOX.contains(name.substring(PACKAGE.length()).split("\\$")[0]);
  }

  private static List<String> classesOutsideTheOutbox() {
    return NAMED.keySet().stream().filter(name -> !isOfOutbox(name)).toList();
  }

  private static String library() throws URISyntaxException {
    return locationOf(CairnStore.class);
  }

  private static String locationOf(Class<?> type) throws URISyntaxException {
    return Path.of(type.getProtectionDomain().getCodeSource().getLocation().toURI()).toString();
  }

  /** Makes a module of the program. Returns the path with it and the library. */
  private String modulePath() throws Exception {
    Path module = directory.resolve("app");
    Path file = module.resolve(Program.class.getName().replace('.', '/') + ".class");
    Files.createDirectories(file.getParent());
    try (InputStream code = Program.class.getResourceAsStream("Program.class")) {
      Files.copy(code, file);
    }
    Path source = directory.resolve("module-info.java");
    Files.writeString(source, "module app { requires io.cairnlog; }");
    tool("javac", "--module-path", library(), "-d", "" + module, "" + source);
    return library() + File.pathSeparator + module;
  }

  /**
   * Runs the program without the path of the native library, so that it takes the module's. With
   * native access for one module, the JVM must print no warning.
   */
  private void runProgram(String java, String module, String... options) throws Exception {
    List<String> command = new ArrayList<>(QUICK_JAVA);
    command.set(0, java);
    command.add("--enable-native-access=" + module);
    command.add("-Djava.io.tmpdir=" + directory);
    command.addAll(Arrays.asList(options));
    command.add(directory + "/store");
    command.addAll(classesOutsideTheOutbox());
    if (command.contains("--limit-modules")) {
      command.remove(MetricsBean.class.getName());
    }
    Path output = directory.resolve("output");
    Path errors = directory.resolve("errors");
    Process program =
        new ProcessBuilder(command)
            .redirectOutput(output.toFile())
            .redirectError(errors.toFile())
            .start();
    try {
      assertTrue(program.waitFor(5, TimeUnit.MINUTES), "the program hangs");
    } finally {
      program.destroyForcibly();
    }
    assertEquals(0, program.exitValue(), Files.readString(errors));
    assertEquals("", Files.readString(errors));
    assertEquals("20 pears\n20 pears\n", Files.readString(output));
  }

  /** Runs a tool of the JDK in a process of its own, and returns its output. */
  private static String tool(String name, String... arguments)
      throws IOException, InterruptedException {
    List<String> command = new ArrayList<>();
    command.add(System.getProperty("java.home") + "/bin/" + name);
    QUICK_JAVA.stream().skip(1).forEach(option -> command.add("-J" + option));
    command.addAll(Arrays.asList(arguments));
    Process tool = new ProcessBuilder(command).redirectErrorStream(true).start();
    String output = new String(tool.getInputStream().readAllBytes(), UTF_8);
    assertEquals(0, tool.waitFor(), output);
    return output;
  }
}
