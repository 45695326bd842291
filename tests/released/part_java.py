"""Java: the public classes of a release, and its tests and examples.

They are compiled against the classes of the release, and run with those of this checkout.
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
    files,
    leave_out,
    lost,
    must,
    outcome,
    reported,
    run,
)
from choice import Choice, Sources

# These programs end too soon to gain from the optimizing compiler of the JVM.
QUICK_JVM = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC")
QUICK_TOOL = [f"-J{option}" for option in QUICK_JVM]
JUNIT_GROUPS = ("junit", "opentest4j", "apiguardian")
BUILDING = threading.Lock()


def jobs(releases: Sequence[Release], is_full: bool) -> Iterator[tuple[Release, Job]]:
    if not shutil.which("javac") or not shutil.which("mvn"):
        leave_out("programs in Java of the released versions", "install a JDK 11 and Maven")
        return
    choice = Choice(is_full)
    choice.add_checkout(sources(ROOT))
    for release in releases:
        yield release, partial(check, release, choice.tests(sources(release.tree)))


def sources(root: Path) -> Sources:
    tests = root / "java/src/test"
    return Sources(files(tests, "**/*.java"), files(tests, "**/examples/*.java"))


def maven(output: Path, *arguments: str) -> list[str]:
    """The command for the project of this checkout. Its libraries are kept in target/m2."""
    command = ["env", f"MAVEN_OPTS={' '.join(QUICK_JVM)}", "mvn", "--batch-mode", "--quiet"]
    command += [f"--file={ROOT}/java/pom.xml", f"-Dmaven.repo.local={TARGET}/m2"]
    return [*command, f"-Dcairnlog.output={output}", f"-Dcairnlog.native.dir={BUILT}", *arguments]


@cache
def build() -> tuple[Path, dict[str, set[str]]]:
    """Compiles the classes of this checkout, and returns their directory and their interface.

    Maven also runs one test, so that it has downloaded everything before it runs several times at
    once.
    """
    must(maven(WORK / "java", "-Dtest=NativeLoaderTest", "test"))
    return WORK / "java/classes", interface(WORK / "java/classes")


def interface(classes: Path) -> dict[str, set[str]]:
    """The members and the supertypes of each public class below a directory."""
    text = must(["javap", *QUICK_TOOL, "-protected", "-constants", *files(classes, "**/*.class")])
    found = {}
    pattern = r"^public [^{]*?(?:class|interface) ([\w.$]+)([^{]*) \{\n(.*?)^\}"
    for name, parents, members in re.findall(pattern, text, re.MULTILINE | re.DOTALL):
        found[name] = {line.strip() for line in members.splitlines()}
        found[name] |= set(re.findall(r"\w+\.[\w.$]+", parents))
    return found


def check(release: Release, chosen: dict[Path, list[str]]) -> Iterator[Outcome]:
    old, output = release.work / "java-classes", release.work / "java"
    javac = ["javac", *QUICK_TOOL, "-nowarn", "-proc:none", "-encoding", "UTF-8"]
    must([*javac, "-d", old, *files(release.tree, "java/src/main/**/*.java")])
    with BUILDING:
        classes, offered = build()
    for name, members in interface(old).items():
        yield lost(name, members, offered.get(name, ()))
    if examples := files(release.tree, "java/examples/**/*.java"):
        built = release.work / "java-examples"
        yield outcome("java/examples", run([*javac, "-cp", classes, "-d", built, *examples]))
    if not chosen:
        return
    jars = files(TARGET / "m2/org", *(f"{group}/**/*.jar" for group in JUNIT_GROUPS))
    javac += ["-cp", ":".join(map(str, [old, *jars]))]
    compiled = run([*javac, "-d", output / "test-classes", *sources(release.tree).tests])
    yield outcome("java/src/test", compiled)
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
