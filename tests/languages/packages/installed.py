"""Installs cairnlog for each language with the commands of a page, and runs a program with it.

    PYTHONPATH=tests python3 -m languages.packages.installed
        [--unoptimized] [PAGE#HEADING] [LANGUAGE...]

The commands are those in the table below the heading: by default docs/install.md#from-a-checkout,
or docs/install.md#packages for the packages in dist/. They use their own home directory,
target/installed, and their own copy of the checkout, so that they replace nothing in
target/release. Leaves out packages that were not built for this machine.

SPDX-License-Identifier: Apache-2.0
"""

import os
import platform
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterable
from pathlib import Path

from harness.build_outputs import QUICK_JVM
from harness.progress import Progress

ROOT = Path(__file__).resolve().parents[3]
# A user's shell does not have these.
VARIABLES_OF_MAKEFILE = (
    "CARGO_TARGET_DIR",
    "MAKEFLAGS",
    "PYO3_BUILD_EXTENSION_MODULE",
    "PYO3_NO_PYTHON",
    "PYTHONPATH",
)
WORK = ROOT / "target" / "installed"
HOME = WORK / "home"
# It stays between two runs, with everything that was compiled in it.
CHECKOUT = ROOT / "target" / "installed-checkout"
M2 = ROOT / "target" / "m2"
PAGE_OF_CHECKOUT = "docs/install.md#from-a-checkout"
PAGE_OF_PACKAGES = "docs/install.md#packages"
PAGE_WITHOUT_CLUSTERS = "docs/install.md#without-clusters"
PAGE = next((word for word in sys.argv[1:] if ".md" in word), PAGE_OF_CHECKOUT)
UNOPTIMIZED = {
    "CARGO_PROFILE_RELEASE_OPT_LEVEL": "0",
    "CARGO_PROFILE_RELEASE_LTO": "off",
    "CARGO_PROFILE_RELEASE_CODEGEN_UNITS": "16",
}
STORED = "20 pears"
# Where the commands install programs, below the home directory.
BINARIES = ("venv/bin", "bin", ".local/bin")
# The packages in dist/ that programs on this machine need.
C_LIBRARY = f"cairnlog-c-*-linux-{platform.machine()}.tar.gz"
PACKAGES = {
    "python": f"*manylinux*_{platform.machine()}.whl",
    "shell": f"cairnlog-[0-9]*-linux-{platform.machine()}.tar.gz",
    "c": C_LIBRARY,
    "cmake": C_LIBRARY,
    # The jar has the same platforms.
    "java": C_LIBRARY,
}

CLASSPATH = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:build-classpath"


def run(command: str, directory: Path = CHECKOUT, **variables: str) -> str:
    """Runs a command in a shell and returns its output. If it fails, the program ends."""
    home = Path.home()
    environment = {
        **os.environ,
        "HOME": str(HOME),
        "CARGO_HOME": os.environ.get("CARGO_HOME", str(home / ".cargo")),
        "RUSTUP_HOME": os.environ.get("RUSTUP_HOME", str(home / ".rustup")),
        "CARGO_INSTALL_ROOT": str(HOME),
        "MAVEN_OPTS": " ".join([*QUICK_JVM, f"-Dmaven.repo.local={M2}"]),
        "URL": f"file://{ROOT}",
        "PATH": ":".join([*(str(HOME / path) for path in BINARIES), os.environ["PATH"]]),
        **variables,
    }
    for name in VARIABLES_OF_MAKEFILE:
        environment.pop(name, None)
    ended = subprocess.run(
        ["bash", "-c", command],
        cwd=directory,
        env=environment,
        capture_output=True,
        text=True,
        check=False,
    )
    if ended.returncode != 0:
        sys.exit(f"installed: failed: {command}\n{ended.stdout}{ended.stderr}")
    return ended.stdout


def page(address: str = PAGE) -> str:
    """Returns the part of the page below the heading."""
    name, _, heading = address.partition("#")
    text = (ROOT / name).read_text()
    parts = re.split(r"^## ", text, flags=re.MULTILINE)
    titles = [part.partition("\n")[0].lower().replace(" ", "-") for part in parts]
    return parts[titles.index(heading)]


def commands(language: str) -> list[str]:
    """Returns the commands for a language."""
    if PAGE != PAGE_WITHOUT_CLUSTERS:
        return commands_in_table(page(), language)
    install, *others = commands_in_table(page(PAGE_OF_CHECKOUT), language)
    return [without_clusters(install), *others]


def commands_in_table(text: str, language: str) -> list[str]:
    row = re.search(rf"^\| \[?{re.escape(language)}[^|]*\| (.*) \|$", text, re.MULTILINE)
    assert row, f"{PAGE} has no row for {language}"
    return re.findall(r"`([^`]+)`", row[1])


def without_clusters(command: str) -> str:
    """Adds the flags and variables of the page to a command for a checkout."""
    for_cargo, for_add, export = re.findall(r"`((?:--|export )[^`]+)`", page())
    command = re.sub(r"^cargo \w+", rf"\g<0> {for_cargo}", command)
    return f"{export}; {command.replace('cargo add', f'cargo add {for_add}')}"


def snippet(language: str) -> str:
    """Returns the first code block of the page in a language, or nothing."""
    block = re.search(rf"```{language}\n(.*?)```", page(), re.DOTALL)
    return block[1] if block else ""


def project(name: str) -> Path:
    """Makes a user's project, with dist/ in it and the checkout beside it."""
    directory = WORK / name
    directory.mkdir()
    (directory / "dist").symlink_to(ROOT / "dist")
    return directory


def first_block(name: str, language: str) -> str:
    """Returns the first code block of a page in a language."""
    block = re.search(rf"```{language}\n(.*?)```", (ROOT / name).read_text(), re.DOTALL)
    assert block, f"{name} has no code in {language}"
    return block[1]


def python(row: str = "Python") -> str:
    shutil.rmtree(HOME / "venv", ignore_errors=True)
    run(f"{sys.executable} -m venv {HOME / 'venv'}")
    run(commands(row)[0])
    try_tool_of_python()
    (WORK / "main.py").write_text(first_block("README.md", "python"))
    return run("python main.py", WORK)


def try_tool_of_python() -> None:
    """Runs the tool that pip has installed, and follows the tutorial with it."""
    for tool in (HOME / "venv" / "bin" / "cairnlog", "python -m cairnlog"):
        run(f"{tool} doctor . --timeout 1m && {tool} worker --help", WORK)
    # The new environment has nothing but the package, so pytest comes from that of the tests.
    pytest = "target/venv/bin/python -m pytest -q tests/project/test_tutorial.py"
    run(pytest, ROOT, CAIRNLOG_TEST_INSTALLED="1")


def python_source() -> str:
    return python("Python on other systems")


def rust() -> str:
    # The page assumes that the checkout is beside the user's project.
    (WORK / "cairnlog").symlink_to(CHECKOUT)
    directory = project("rust")
    (directory / "src").mkdir()
    package = '[package]\nname = "project"\nversion = "0.1.0"\nedition = "2024"\n'
    # This makes the project its own workspace. It must not belong to the workspace of the checkout
    # around it.
    (directory / "Cargo.toml").write_text(f"{package}\n[workspace]\n")
    (directory / "src" / "main.rs").write_text(first_block("docs/rust.md", "rust"))
    for command in commands("Rust"):
        run(command, directory)
    typed = first_block("docs/rust.md", "console").splitlines()[0]
    return run(typed.removeprefix("$ "), directory)


def java() -> str:
    # Otherwise Maven takes the package of an earlier run.
    shutil.rmtree(M2 / "io" / "cairnlog", ignore_errors=True)
    *install, coordinate = commands("Java")
    for command in install:
        run(command)
    directory = project("java")
    names = zip(("groupId", "artifactId", "version"), coordinate.split(":"), strict=True)
    wanted = "".join(f"<{name}>{value}</{name}>" for name, value in names)
    used = snippet("xml") or f"<dependencies><dependency>{wanted}</dependency></dependencies>"
    itself = wanted.replace("cairnlog", "project")
    pom = f"<project><modelVersion>4.0.0</modelVersion>{itself}{used}</project>"
    (directory / "pom.xml").write_text(pom)
    (directory / "First.java").write_text(first_block("docs/java.md", "java"))
    run(f"mvn -q -B {CLASSPATH} -Dmdep.outputFile=classpath", directory)
    return run(
        'java --enable-native-access=ALL-UNNAMED -cp "$(cat classpath)" First.java', directory
    )


def c() -> str:
    install, flags = commands("C, C++")
    run(install)
    source = ROOT / "ffi" / "examples" / "quickstart.c"
    run(f"cc -std=c23 {source} -o c-program $({flags})", WORK)
    return run("./c-program c-store", WORK, LD_LIBRARY_PATH=str(HOME / "cairnlog" / "lib"))


def cmake() -> str:
    directory = project("cmake")
    shutil.copy(ROOT / "ffi" / "examples" / "quickstart.c", directory)
    # The page shows the shared library. The second program uses the static one.
    lines = (
        "cmake_minimum_required(VERSION 4.4)",
        "project(project C)",
        "set(CMAKE_C_STANDARD 23)",
        "add_executable(program quickstart.c)",
        snippet("cmake"),
        "add_executable(static quickstart.c)",
        "target_link_libraries(static PRIVATE cairnlog::static)",
    )
    (directory / "CMakeLists.txt").write_text("\n".join(lines))
    run("cmake -S . -B build && cmake --build build && build/static static-store", directory)
    return run("build/program store", directory)


def shell() -> str:
    # The script of the Python package would hide the program.
    shutil.rmtree(HOME / "venv", ignore_errors=True)
    run(commands("Shell")[0])
    return run("echo 20 pears | cairnlog append data -t orders; cairnlog cat data", WORK)


LANGUAGES: dict[str, Callable[[], str]] = {
    "python": python,
    "python-source": python_source,
    "rust": rust,
    "shell": shell,
    "c": c,
    "cmake": cmake,
    "java": java,
}

PAGES: dict[str, Iterable[str]] = {
    PAGE_OF_CHECKOUT: ("python", "rust", "shell", "c", "java"),
    PAGE_OF_PACKAGES: LANGUAGES,
    PAGE_WITHOUT_CLUSTERS: ("python", "rust", "shell", "c", "java"),
    "docs/install.md#from-git": ("python", "rust", "shell"),
}


# The machine code that the commands install, below the home directory.
INSTALLED_CODE = {
    "python": "venv/lib/*/site-packages/cairnlog/_native*.so",
    "shell": "**/bin/cairnlog",
    "c": "cairnlog/lib/libcairnlog.so",
}
# Unoptimized code is several times as large.
MAX_OPTIMIZED_BYTES = 28 << 20


def check_code(language: str) -> None:
    """Fails unless the code is optimized, has function names but no debug information, and has the
    client for clusters if the page says so."""
    if language not in INSTALLED_CODE or sys.platform != "linux":
        return
    path = next(HOME.glob(INSTALLED_CODE[language]))
    sections = run(f"readelf --sections --wide {path}")
    if ".debug_info" in sections or ".symtab" not in sections:
        sys.exit(f"installed: {path} has debug information, or no function names:\n{sections}")
    if "--unoptimized" not in sys.argv and path.stat().st_size > MAX_OPTIMIZED_BYTES:
        sys.exit(f"installed: {path} has {path.stat().st_size} bytes")
    has_tls = "rustls" in run(f"readelf --symbols --wide {path}")
    if has_tls == (PAGE == PAGE_WITHOUT_CLUSTERS):
        sys.exit(f"installed: {path} {'has' if has_tls else 'lacks'} the client for clusters")


def copy_checkout() -> None:
    """Copies the files that git knows. They keep their times, so cargo compiles only changes."""
    CHECKOUT.mkdir(exist_ok=True)
    for old in CHECKOUT.iterdir():
        if old.is_symlink() or old.is_file():
            old.unlink()
        elif old.name != "target":
            shutil.rmtree(old)
    listed = [
        "git",
        "ls-files",
        "-z",
        "--cached",
        "--others",
        "--exclude-standard",
        ":!tests/fixtures",
    ]
    for name in os.fsdecode(subprocess.check_output(listed, cwd=ROOT)).split("\0"):
        if (ROOT / name).is_file():
            (CHECKOUT / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(ROOT / name, CHECKOUT / name)
    (CHECKOUT / "dist").symlink_to(ROOT / "dist")


def main() -> None:
    if "--unoptimized" in sys.argv:
        os.environ.update(UNOPTIMIZED)
    wanted = [word for word in sys.argv[1:] if word not in (PAGE, "--unoptimized")]
    shutil.rmtree(WORK, ignore_errors=True)
    HOME.mkdir(parents=True)
    copy_checkout()
    with Progress() as progress:
        for language in wanted or PAGES[PAGE]:
            package = PACKAGES.get(language, "*") if PAGE == PAGE_OF_PACKAGES else ""
            if package and not list((ROOT / "dist").glob(package)):
                progress.say(f"LEFT OUT: {language}: dist/ has no package for this machine")
                continue
            progress.running(f"installing for {language}")
            printed = LANGUAGES[language]()
            if STORED not in printed:
                sys.exit(f"installed: {language} printed {printed!r} and not {STORED!r}")
            check_code(language)
            progress.say(f"{language}: installed as {PAGE} says, and a program works")


if __name__ == "__main__":
    main()
