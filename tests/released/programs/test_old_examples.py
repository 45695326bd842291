"""The example files of the last release's manual work with this version.

An example that is the same today is marked `long` if `make test` or `make check` runs it.

SPDX-License-Identifier: Apache-2.0
"""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import release
from example import OUTPUTS, c_flags, run_example
from harness.build_outputs import (
    CHECKOUT,
    QUICK_JVM,
    built,
    c_program,
    java_program,
    rust_program,
)
from harness.output import output_of
from harness.systems import shared_library
from languages.mailer import FOLDERS, run_mailer
from project.observed_task import run_observed

JAVA = "java/src/test/java/io/cairnlog/examples"


def case(value: str, *patterns: str) -> object:
    """The patterns name the files on which today's test of this example depends."""
    return pytest.param(value, marks=[pytest.mark.long] if release.is_unchanged(*patterns) else [])


def cases(pattern: str, *others: str) -> list[object]:
    return [case(name, name, *others) for name in release.names(pattern)]


def cases_with_outputs(pattern: str, test: str) -> list[object]:
    return [case(it, it, test) for it in release.names(pattern) if Path(it).name in OUTPUTS]


@pytest.mark.parametrize("name", cases("python/examples/*.py"))
def test_python(name: str, old: Path, tmp_path: Path) -> None:
    run_example([sys.executable, str(old / name)], old / name, tmp_path)


@pytest.mark.parametrize("name", cases("ffi/examples/*.c*", "ffi/examples/mailer/must.h"))
def test_c_and_cpp(name: str, old: Path, tmp_path: Path) -> None:
    run_example(c_program(old / name, tmp_path, *c_flags(old / name)), old / name, tmp_path)


@pytest.mark.parametrize(
    "name", cases_with_outputs("core/examples/*.rs", "core/tests/store/examples.rs")
)
def test_rust(name: str, old: Path, tmp_path: Path) -> None:
    run_example(rust_program(old / name, tmp_path), old / name, tmp_path)


@pytest.mark.parametrize(
    "name", cases_with_outputs(f"{JAVA}/*.java", "java/src/test/java/io/cairnlog/ExamplesTest.java")
)
def test_java(name: str, old: Path, tmp_path: Path) -> None:
    *java, main = java_program(old / name, tmp_path)
    run_example([*java, f"io.cairnlog.examples.{main}"], old / name, tmp_path)


@pytest.mark.parametrize("language", [case(it, f"{FOLDERS[it]}/*") for it in FOLDERS])
def test_the_mailer(language: str, old: Path, tmp_path: Path) -> None:
    run_mailer(old, language, tmp_path)


def test_the_shop_for_django_passes_its_tests(old: Path, tmp_path: Path) -> None:
    manage = old / "python/examples/django_shop/manage.py"
    command = [sys.executable, manage, "test", "orders"]
    ended = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=120)
    assert ended.returncode == 0 and "Ran 0 tests" not in ended.stderr, ended.stderr


def test_the_recipes_trace_and_report_a_task(old: Path, tmp_path: Path) -> None:
    recipes = (old / "python/examples/recipes").glob("*.py")
    run_observed({path.name: path.read_text() for path in recipes}, tmp_path, time_limit="")


@pytest.mark.parametrize("name", cases("python/examples/recipes/fan_in.py"))
def test_the_fan_in_adds_up_its_parts(name: str, old: Path, tmp_path: Path) -> None:
    assert output_of([sys.executable, str(old / name)], tmp_path) == "5 words\n"


WEBHOOK = """
import asyncio, app

app.post = lambda customer, event: 200 + event.id
with app.tasks.worker():
    print(asyncio.run(app.send("ada", app.Event(4))))
"""


def test_a_webhook_answers_with_the_result_of_its_job(old: Path, tmp_path: Path) -> None:
    shutil.copy(old / "python/examples/webhooks/app.py", tmp_path)
    assert output_of([sys.executable, "-c", WEBHOOK], tmp_path) == "204\n"


def passed_in_maven(old: Path, root: Path, pom: str, *arguments: str) -> set[str]:
    """Builds today's Java packages with the old examples as their only tests. Names those."""
    others = shutil.ignore_patterns("test", "examples", "native", "target")
    shutil.copytree(CHECKOUT / "java", root / "java", ignore=others)
    shutil.copytree(CHECKOUT / "tests/frameworks/spring", root / "tests/frameworks/spring")
    for folder in (JAVA, "java/examples"):
        shutil.copytree(old / folder, root / folder)
    native = built(shared_library("cairnlog_jni")).parent
    command = ["mvn", "--batch-mode", "--quiet", f"--file={root / pom}", *arguments]
    command += [f"-Dmaven.repo.local={CHECKOUT}/target/m2", f"-Dcairnlog.native.dir={native}"]
    subprocess.run(command, env={**os.environ, "MAVEN_OPTS": " ".join(QUICK_JVM)}, check=True)
    return {report.stem.rpartition(".")[2] for report in root.rglob("TEST-*.xml")}


@pytest.mark.parametrize("pom", [case("java/pom.xml", f"{JAVA}/*Test.java")])
def test_the_examples_for_junit_pass(pom: str, old: Path, tmp_path: Path) -> None:
    assert passed_in_maven(old, tmp_path, pom, "test") == {"MailTest", "OrderTest"}


@pytest.mark.long
def test_the_shop_for_spring_boot_passes_its_test(old: Path, tmp_path: Path) -> None:
    pom = "tests/frameworks/spring/pom.xml"
    arguments = ("--projects=:shop", "--also-make", "-Dmaven.test.skip", "package")
    assert passed_in_maven(old, tmp_path, pom, *arguments) == {"OrdersTest"}
