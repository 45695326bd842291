"""Java: the public classes of a release, and its tests and examples.

The programs that run are compiled against the classes of the release, and run with those of this
checkout.
"""

from __future__ import annotations

import re
import shutil
import threading
from collections.abc import Iterator, Sequence
from functools import cache, partial
from pathlib import Path

from checkout import (
    BUILT,
    ROOT,
    TARGET,
    TESTING,
    WORK,
    Job,
    Outcome,
    Release,
    Word,
    files,
    leave_out,
    lost,
    must,
    outcome,
    reported,
    run,
)
from choice import Choice, Chosen, Sources

# These programs end too soon to gain from the optimizing compiler of the JVM.
QUICK_JVM = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC")
QUICK_TOOL = [f"-J{option}" for option in QUICK_JVM]
JAVAC = ("javac", *QUICK_TOOL, "-nowarn", "-proc:none", "-encoding", "UTF-8")
# The libraries that the tests are compiled with, below org/ in Maven's repository.
TEST_LIBRARIES = ("junit", "opentest4j", "apiguardian", "xerial")
TESTS = "java/src/test/java"
STARTER = "java/spring-boot-starter/src/main/java"
CLASSES = WORK / "java-classes"
BUILDING = threading.Lock()


def jobs(releases: Sequence[Release], is_full: bool) -> Iterator[tuple[Release, Job]]:
    if not shutil.which("javac") or not shutil.which("mvn"):
        leave_out("programs in Java of the released versions", "install a JDK 11 and Maven")
        return
    choice = Choice()
    if is_full:
        choice.add_checkout(example_sources(ROOT))
        choice.add_checkout(suite_sources(ROOT))
    for release in releases:
        chosen: Chosen = {}
        if is_full:
            chosen |= choice.tests(example_sources(release.tree))
            if release.is_newest:
                chosen |= choice.tests(suite_sources(release.tree))
        if is_full or release.is_newest:
            yield release, partial(check, release, chosen)


def example_sources(root: Path) -> Sources:
    """The examples, and the test that runs them."""
    examples = files(root / TESTS, "**/examples/*.java")
    programs = [path for path in examples if not path.stem.endswith("Test")]
    return Sources(files(root / TESTS, "**/ExamplesTest.java"), programs)


def suite_sources(root: Path) -> Sources:
    tests = files(root / TESTS, "**/*.java")
    return Sources([path for path in tests if path.stem != "ExamplesTest"])


def maven(output: Path, *arguments: str) -> list[str]:
    """The command for the project of this checkout. Its libraries are kept in target/m2."""
    command = ["env", f"MAVEN_OPTS={' '.join(QUICK_JVM)}", "mvn", "--batch-mode", "--quiet"]
    command += [f"--file={ROOT}/java/pom.xml", f"-Dmaven.repo.local={TARGET}/m2"]
    return [*command, f"-Dcairnlog.output={output}", f"-Dcairnlog.native.dir={BUILT}", *arguments]


def compile_package(root: Path, classes: Path) -> dict[str, set[str]]:
    """Compiles the classes of a checkout, and returns their interface."""
    must([*JAVAC, "-d", classes, *files(root, "java/src/main/**/*.java")])
    return interface(classes)


@cache
def present_interface() -> dict[str, set[str]]:
    return compile_package(ROOT, CLASSES)


@cache
def maven_classes() -> Path:
    """Builds this checkout with Maven, and returns its classes with the native library.

    Maven also runs one test, so that it has downloaded everything before it runs several times at
    once.
    """
    must(maven(WORK / "java", "-Dtest=NativeLoaderTest", "test"))
    return WORK / "java/classes"


def interface(classes: Path) -> dict[str, set[str]]:
    """The members and the supertypes of each public class below a directory."""
    text = must(["javap", *QUICK_TOOL, "-protected", "-constants", *files(classes, "**/*.class")])
    found = {}
    pattern = r"^public [^{]*?(?:class|interface) ([\w.$]+)([^{]*) \{\n(.*?)^\}"
    for name, parents, members in re.findall(pattern, text, re.MULTILINE | re.DOTALL):
        found[name] = {line.strip() for line in members.splitlines()}
        found[name] |= set(re.findall(r"\w+\.[\w.$]+", parents))
    return found


def starter_interface(root: Path) -> Iterator[str]:
    """The public types of the starter for Spring Boot, with their methods and their properties.

    They come from the sources, because compiling them needs all of Spring.
    """
    for path in files(root / STARTER, "**/*.java"):
        source = re.sub(r"(?s)/\*.*?\*/|//[^\n]*", "", path.read_text())
        found = re.search(r"(?m)^public (?:final )?(class|interface|@interface|record) ", source)
        if not found:
            continue
        kind = found[1]
        yield f"{kind} {path.stem}"
        text = " ".join(source[found.start() :].split())
        if "interface" in kind:
            methods = text.partition("{")[2].split(";")[:-1]
        else:
            methods = re.findall(r"public (?!record )[^;={]*\)", text)
        for method in methods:
            without_names = re.sub(r" [a-z]\w*(?=[,)])", "", method.strip())
            yield f"{path.stem}: {without_names}"
        for record, components in re.findall(r"public record (\w+)\((.*?)\) \{", text):
            # A comma inside of <> does not end a component.
            for component in re.split(r",(?![^<]*>)", components):
                yield f"{record}: {component.strip()}"


def check(release: Release, chosen: Chosen) -> Iterator[Outcome]:
    old = release.work / "java-classes"
    released = compile_package(release.tree, old)
    with BUILDING:
        offered = present_interface()
    for name, members in released.items():
        yield lost(name, members, offered.get(name, ()))
    if (release.tree / STARTER).exists():
        yield lost(STARTER, starter_interface(release.tree), starter_interface(ROOT))
    examples = files(release.tree, "java/examples/mailer/*.java")
    examples += example_sources(release.tree).examples
    built = release.work / "java-examples"
    yield outcome("examples in Java", run([*JAVAC, "-cp", CLASSES, "-d", built, *examples]))
    if chosen:
        yield from run_tests(release, old, chosen)


def run_tests(release: Release, old: Path, chosen: Chosen) -> Iterator[Outcome]:
    """`old` has the classes of the release."""
    with BUILDING:
        classes = maven_classes()
    output = release.work / "java"
    jars = files(TARGET / "m2/org", *(f"{group}/**/*.jar" for group in TEST_LIBRARIES))
    command: list[Word] = [*JAVAC, "-cp", ":".join(map(str, [old, *jars]))]
    command += ["-sourcepath", release.tree / TESTS, "-d", output / "test-classes"]
    compiled = run([*command, *chosen])
    yield outcome(TESTS, compiled)
    if compiled[0]:
        return
    shutil.copytree(classes, output / "classes")
    names = ",".join(f"{path.stem}#{'+'.join(tests)}" for path, tests in chosen.items())
    ended = run(maven(output, f"-Dtest={names}", "surefire:test"), lanes=TESTING)
    reports = files(output, "surefire-reports/*.xml")
    outcomes = [one for report in reports for one in reported(report, (0, ""))]
    yield from outcomes
    if not any(one.why for one in outcomes):
        yield outcome("surefire", ended)
