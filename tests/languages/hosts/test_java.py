"""The guide's program and the tests of the log pass, however the JVM loads the jar.

SPDX-License-Identifier: Apache-2.0
"""

import itertools
import os
import re
import shutil
from pathlib import Path

import pytest

import cairnlog
from harness.build_outputs import CHECKOUT, NATIVE_ACCESS, QUICK_JVM, built
from languages.hosts import confined
from languages.hosts.programs import HERE, WORK, check_first_program, run, save_first_program

pytestmark = pytest.mark.part("hosts.java")

BUILD = WORK / "java"
# The compiled programs and the images of jlink.
PROGRAMS = WORK / "java-programs"
JAR = BUILD / f"cairnlog-{cairnlog.__version__}.jar"
TEST_CLASSES = BUILD / "test-classes"
# It has the same release of JUnit as java/pom.xml.
LAUNCHER = "org.junit.platform:junit-platform-console-standalone:6.1.3"
JUNIT = BUILD / "dependency" / "junit-platform-console-standalone.jar"
TESTS_OF_THE_LOG = (
    "AppendAsyncTest",
    "BufferTest",
    "CloseTest",
    "CompletionThreadsTest",
    "CursorTest",
    "DurabilityTest",
    "ErrorsTest",
    "FlushAsyncTest",
    "PartialReadTest",
    "ReaderTest",
    "RoundTripTest",
    "ShortenedFileTest",
    "TailTest",
)
# The modules that JUnit and the tests need. java.sql is not among them.
MODULES_OF_TESTS = "io.cairnlog,java.logging,jdk.management"

WAY = ("loading", "threads", "processors")
ALL_WAYS = list(
    itertools.product(("class-path", "module-path", "jlink"), ("platform", "virtual"), (1, 2))
)
# The tests take too long for all ways. These have each possible pair of two values.
WAYS_OF_TESTS = [
    ("class-path", "platform", 1),
    ("module-path", "platform", 2),
    ("jlink", "platform", 1),
    ("class-path", "virtual", 2),
    ("module-path", "virtual", 1),
    ("jlink", "virtual", 2),
]

ON_VIRTUAL_THREAD = """
package first;

import java.util.concurrent.Executors;

public class Virtual {
  public static void main(String[] arguments) throws Exception {
    Executors.newVirtualThreadPerTaskExecutor().submit(() -> First.main(arguments)).get();
  }
}
"""


def joined(*paths: Path) -> str:
    return os.pathsep.join(map(str, paths))


def native_library() -> Path:
    return built("libcairnlog_jni.so")


def run_tool(name: str, *arguments: object) -> None:
    run(name, *(f"-J{option}" for option in QUICK_JVM), *arguments)


def java(loading: str, image: str, processors: int) -> list[object]:
    """Returns the command that starts the JVM: with jlink that of an image, otherwise the JDK's."""
    program = PROGRAMS / image / "bin" / "java" if loading == "jlink" else "java"
    chosen = ",".join(map(str, sorted(os.sched_getaffinity(0))[:processors]))
    access = NATIVE_ACCESS if loading == "class-path" else "--enable-native-access=io.cairnlog"
    options = (f"-XX:ActiveProcessorCount={processors}", access)
    return ["taskset", "--cpu-list", chosen, program, *options]


def build_jar_and_get_junit() -> None:
    maven = ["mvn", "-q", "-B", "-f", "java/pom.xml", f"-Dmaven.repo.local={CHECKOUT}/target/m2"]
    maven += [f"-Dcairnlog.output={BUILD}", f"-Dcairnlog.native.dir={native_library().parent}"]
    copy = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy"
    run(*maven, "package", "-DskipTests", copy, f"-Dartifact={LAUNCHER}", "-Dmdep.stripVersion")


def compile_first_module() -> None:
    sources = PROGRAMS / "sources"
    sources.mkdir()
    first = save_first_program("java", sources)
    # A module has no unnamed package.
    first.write_text(f"package first;\n{first.read_text()}")
    (sources / "module-info.java").write_text("module first { requires io.cairnlog; }")
    (sources / "Virtual.java").write_text(ON_VIRTUAL_THREAD)
    run_tool("javac", "-p", JAR, "-d", PROGRAMS / "first", *sources.iterdir())


def compile_extension() -> None:
    classes = PROGRAMS / "extension"
    run_tool("javac", "-cp", JUNIT, "-d", classes, HERE / "OnVirtualThreads.java")
    services = classes / "META-INF" / "services"
    services.mkdir(parents=True)
    (services / "org.junit.jupiter.api.extension.Extension").write_text("OnVirtualThreads\n")


def link(image: str, modules: str) -> None:
    path = joined(JAR, PROGRAMS / "first")
    run_tool("jlink", "-p", path, "--add-modules", modules, "--output", PROGRAMS / image)


@pytest.fixture(scope="module", autouse=True)
def programs() -> None:
    build_jar_and_get_junit()
    shutil.rmtree(PROGRAMS, ignore_errors=True)
    PROGRAMS.mkdir()
    compile_first_module()
    compile_extension()
    link("first-image", "first")
    link("test-image", MODULES_OF_TESTS)


def test_the_first_program_runs_as_a_service(tmp_path: Path) -> None:
    command = ("java", NATIVE_ACCESS, "-cp", JAR, save_first_program("java", tmp_path))
    check_first_program(*confined.command_for(), *command, cwd=tmp_path)


@pytest.mark.parametrize(WAY, ALL_WAYS)
def test_the_first_program_runs(
    loading: str, threads: str, processors: int, tmp_path: Path
) -> None:
    main = "first.Virtual" if threads == "virtual" else "first.First"
    path = joined(JAR, PROGRAMS / "first")
    arguments = {
        "class-path": ["-cp", path, main],
        "module-path": ["-p", path, "-m", f"first/{main}"],
        "jlink": ["-m", f"first/{main}"],
    }
    command = java(loading, "first-image", processors)
    check_first_program(*command, *arguments[loading], cwd=tmp_path)


def module_options(loading: str) -> list[str]:
    """Returns the options that make the tests a part of the module, whose package they share."""
    if loading == "class-path":
        return []
    options = [f'"--patch-module=io.cairnlog={TEST_CLASSES}"', f"--add-modules={MODULES_OF_TESTS}"]
    options += ["--add-reads=io.cairnlog=ALL-UNNAMED,java.logging,jdk.management"]
    options += ["--add-opens=io.cairnlog/io.cairnlog=ALL-UNNAMED"]
    if loading == "module-path":
        options += [f'"--module-path={JAR}"', f"--limit-modules={MODULES_OF_TESTS}"]
    return options


@pytest.mark.parametrize(WAY, WAYS_OF_TESTS)
def test_the_tests_of_the_log_pass(
    loading: str, threads: str, processors: int, tmp_path: Path
) -> None:
    classes = [JUNIT, TEST_CLASSES, *([JAR] if loading == "class-path" else [])]
    command = java(loading, "test-image", processors)
    command += [*QUICK_JVM, "-Xmx256m", f"-Djava.io.tmpdir={tmp_path}"]
    command += [f"-Dcairnlog.test.native={native_library()}"]
    if threads == "virtual":
        classes.append(PROGRAMS / "extension")
        command += ["-Djunit.jupiter.extensions.autodetection.enabled=true"]
    command += ["-cp", joined(*classes), "org.junit.platform.console.ConsoleLauncher", "execute"]
    command += ["--fail-if-no-tests", "--details=summary", "--disable-ansi-colors"]
    command += [f"--select-class=io.cairnlog.{name}" for name in TESTS_OF_THE_LOG]
    environment = dict(os.environ)
    if options := module_options(loading):
        # So the options also apply to each JVM that a test starts.
        environment["JDK_JAVA_OPTIONS"] = " ".join(options)
    printed = run(*command, cwd=CHECKOUT / "java", env=environment)
    (passed,) = re.findall(r"(\d+) tests successful", printed)
    assert printed.count(" runs on VirtualThread") == (int(passed) if threads == "virtual" else 0)
