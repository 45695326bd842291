"""Builds the packages for users, in `dist/`.

    python3 tools/supply/dist.py [PLATFORM...]

For each platform: two wheels for Python and an archive with the C library. The tool is one program
for each system and processor, on Linux a static one. One jar has the libraries of all platforms.
It is in a Maven repository, `dist/maven`. The sources are packed for cargo and for pip.
Zig compiles for glibc 2.17 and later, for musl, for macOS, and for the other processor.

SPDX-License-Identifier: Apache-2.0
"""

import gzip
import hashlib
import html
import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tomllib
import zipfile
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DIST = ROOT / "dist"
MAVEN = DIST / "maven"
WORK = ROOT / "target" / "dist-work"
VENV = ROOT / "target" / "dist-venv" / "bin"
VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
LICENSE_NAMES = ("LICENSE", "LICENCE", "COPYING", "NOTICE")


@dataclass(frozen=True)
class Platform:
    """A target, as Rust, Python and users name it."""

    name: str
    target: str
    wheel: str

    @property
    def is_macos(self) -> bool:
        """Whether the system is macOS."""
        return self.target.endswith("-darwin")

    @property
    def is_musl(self) -> bool:
        """Whether its C library is musl."""
        return self.target.endswith("-musl")

    def environment(self, static: bool) -> dict[str, str]:
        """The variables for cargo. For musl it makes static programs, but no shared libraries."""
        flags = "-Ctarget-feature=-crt-static" if self.is_musl and not static else ""
        output = str(self.output(static).parents[1])
        path = f"{VENV}:{os.environ['PATH']}"
        variables = {**os.environ, "PATH": path, "RUSTFLAGS": flags, "CARGO_TARGET_DIR": output}
        # One unit gives the smallest code. It takes longer, but users of packages do not wait.
        variables["CARGO_PROFILE_RELEASE_CODEGEN_UNITS"] = "1"
        variables["CARGO_PROFILE_RELEASE_LTO"] = "off"
        if not self.is_macos:
            # Zig would also remove the function names. `strip` does this step instead.
            variables["CARGO_PROFILE_RELEASE_STRIP"] = "none"
        return variables

    def strip(self, *files: Path) -> None:
        """Removes the debug information of the standard library, and keeps the function names."""
        if self.is_macos:
            return
        sysroot = printed_by_rustc("sysroot")
        objcopy = printed_by_rustc("target-libdir").with_name("bin") / "rust-objcopy"
        libraries = dict.fromkeys(("LD_LIBRARY_PATH", "DYLD_LIBRARY_PATH"), str(sysroot / "lib"))
        # The tables for unwinding have labels, which no backtrace shows.
        flags = ("--strip-debug", "--wildcard", "--strip-symbol=GCC_except_table*")
        for file in files:
            run(objcopy, *flags, file, environment={**os.environ, **libraries})

    def output(self, static: bool) -> Path:
        """The directory with the libraries and programs that cargo builds."""
        return WORK / ("static" if static else "shared") / self.target / "release"


# The arguments of maturin for each stable ABI. `abi3t` also runs on free-threaded CPython, but it
# calls the interpreter to find the data of an object. The interpreter need not exist.
PYTHON_ABIS = {"abi3": (), "abi3t": ("--features", "abi3t", "--interpreter", "python3.15t")}

STARTER = "cairnlog-spring-boot-starter"
DEPLOY = "org.apache.maven.plugins:maven-deploy-plugin:3.2.0:deploy-file"
JAVA_GOALS = (
    "package",
    "org.apache.maven.plugins:maven-source-plugin:3.5.0:jar-no-fork",
    "org.apache.maven.plugins:maven-javadoc-plugin:3.12.0:jar",
    # Otherwise the plugin builds the starter's dependency again, without the native library.
    "-DdetectOfflineLinks=false",
)

PLATFORMS = [
    Platform(f"linux-{machine}{suffix}", f"{machine}-unknown-linux-{libc}", wheel)
    for machine in ("x86_64", "aarch64")
    for suffix, libc, wheel in (("", "gnu", "manylinux2014"), ("-musl", "musl", "musllinux_1_2"))
] + [
    Platform(f"macos-{machine}", f"{machine}-apple-darwin", "pypi")
    for machine in ("x86_64", "aarch64")
]


def run(*words: object, environment: dict[str, str] | None = None) -> None:
    """Runs a command in the checkout. If it fails, the program ends."""
    command = list(map(str, words))
    print("$", " ".join(command), flush=True)
    if subprocess.run(command, cwd=ROOT, env=environment, check=False).returncode != 0:
        sys.exit(f"dist: failed: {' '.join(command)}")


def printed_by_rustc(directory: str) -> Path:
    """A directory of the compiler, such as `sysroot`."""
    command = ["rustc", "--print", directory]
    done = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True)
    return Path(done.stdout.strip())


def cargo(platform: Platform, *crates: str, static: bool = False, profile: str = "release") -> Path:
    """Builds crates, and returns the directory with the libraries and programs."""
    packages = [word for crate in crates for word in ("-p", crate)]
    target = platform.target + (".2.17" if platform.target.endswith("-gnu") else "")
    words = ("cargo", "zigbuild", "--target", target, "--profile", profile, "--locked")
    run(*words, *packages, environment=platform.environment(static))
    return platform.output(static).with_name(profile)


def wheel(platform: Platform, abi: str, texts: dict[str, str]) -> None:
    """Builds the wheel for one of the stable ABIs of Python, and adds the licences."""
    output = WORK / "wheel" / platform.name / abi
    words = (VENV / "maturin", "build", "--zig", "--locked", "--release", *PYTHON_ABIS[abi])
    place = ("--manifest-path", "python/Cargo.toml", "--out", output)
    options = ("--target", platform.target, "--compatibility", platform.wheel)
    run(*words, *place, *options, environment=platform.environment(static=False))
    (built,) = output.glob("*.whl")
    run(VENV / "wheel", "unpack", "--dest", built.parent, built)
    directory = built.parent / f"cairnlog-{VERSION}"
    (module,) = (directory / "cairnlog").glob("_native.*.so")
    platform.strip(module)
    licences = directory / f"cairnlog-{VERSION}.dist-info" / "licenses"
    licences.mkdir(exist_ok=True)
    write(texts, licences)
    run(VENV / "wheel", "pack", "--dest-dir", DIST, directory)


def write(texts: dict[str, str], directory: Path) -> None:
    """Writes the licences into a directory."""
    for name, text in texts.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)


def notices() -> str:
    """The licences of all crates that are linked into the packages."""
    filters = [word for one in PLATFORMS for word in ("--filter-platform", one.target)]
    command = ["cargo", "metadata", "--format-version", "1", "--locked", *filters]
    listed = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, check=True).stdout
    metadata = json.loads(listed)
    packages = {package["id"]: package for package in metadata["packages"]}
    nodes = {node["id"]: node for node in metadata["resolve"]["nodes"]}
    products = ("cairnlog-ffi", "cairnlog-jni", "cairnlog-python", "cairnlog-cli")
    waiting = [id for id, package in packages.items() if package["name"] in products]
    linked = set(waiting)
    while waiting:
        for dependency in nodes[waiting.pop()]["deps"]:
            kinds = {kind["kind"] for kind in dependency["dep_kinds"]}
            if None in kinds and dependency["pkg"] not in linked:
                linked.add(dependency["pkg"])
                waiting.append(dependency["pkg"])
    users: dict[str, list[str]] = {}
    for package in sorted((packages[id] for id in linked), key=lambda one: one["name"]):
        if package["source"] is None:
            continue
        directory = Path(package["manifest_path"]).parent
        files = [path for path in directory.iterdir() if path.name.startswith(LICENSE_NAMES)]
        texts = [it.read_text(errors="replace").strip() for it in sorted(files) if it.is_file()]
        for text in texts or [f"The crate has no licence file, and names {package['license']}."]:
            users.setdefault(text, []).append(f"{package['name']} {package['version']}")
    parts = [f"{', '.join(names)}:\n\n{text}\n" for text, names in users.items()]
    return f"\n{'=' * 80}\n\n".join([*parts, *notices_of_compilers()])


def notices_of_compilers() -> list[str]:
    """The licences of what the compilers link: Rust's standard library, musl and libunwind."""
    page = printed_by_rustc("sysroot") / "share" / "doc" / "rust" / "COPYRIGHT-library.html"
    text = html.unescape(re.sub(r"<[^>]+>", "", page.read_text()))
    (zig,) = VENV.parent.glob("lib/python*/site-packages/ziglang/lib")
    musl, unwind = zig / "libc" / "musl" / "COPYRIGHT", zig / "libunwind" / "LICENSE.TXT"
    return [
        re.sub(r"\n\s*\n", "\n\n", text).strip() + "\n",
        f"musl, in programs and libraries for musl:\n\n{musl.read_text()}",
        f"LLVM's libunwind:\n\n{unwind.read_text()}",
    ]


def archive(name: str, directory: Path, suffix: str = "tar.gz") -> None:
    """Packs a directory with tar and gzip, with the same bytes each time."""

    def plain(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        entry.uid = entry.gid = entry.mtime = 0
        entry.uname = entry.gname = ""
        return entry

    path = DIST / f"{name}.{suffix}"
    with (
        path.open("wb") as file,
        gzip.GzipFile("", "wb", fileobj=file, mtime=0) as packed,
        tarfile.open(fileobj=packed, mode="w") as tar,
    ):
        tar.add(directory, name, filter=plain)


def pages() -> dict[str, str]:
    """The manual page of the tool, and what shells need to complete its commands."""
    run("cargo", "build-tested", "--bin", "cairnlog", "--target-dir", ROOT / "target")
    program = ROOT / "target" / "debug" / "cairnlog"
    wanted = {
        "share/man/man1/cairnlog.1": ["man"],
        "share/bash-completion/completions/cairnlog": ["completions", "bash"],
        "share/zsh/site-functions/_cairnlog": ["completions", "zsh"],
        "share/fish/vendor_completions.d/cairnlog.fish": ["completions", "fish"],
    }
    return {
        path: subprocess.run(
            [program, *words], cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True
        ).stdout
        for path, words in wanted.items()
    }


def tool(platform: Platform, texts: dict[str, str]) -> None:
    """Packs the tool. On Linux it is a static program, which runs with every C library."""
    built = cargo(platform, "cairnlog-cli", static=platform.is_musl)
    platform.strip(built / "cairnlog")
    name = f"cairnlog-{VERSION}-{platform.name.removesuffix('-musl')}"
    directory = WORK / "tool" / name
    (directory / "bin").mkdir(parents=True)
    shutil.copy2(built / "cairnlog", directory / "bin")
    write(texts, directory)
    archive(name, directory)


def libraries(platform: Platform, texts: dict[str, str]) -> Path:
    """Packs both C libraries. Returns the library for Java."""
    built = cargo(platform, "cairnlog-ffi", "cairnlog-jni")
    small = cargo(platform, "cairnlog-lite", profile="lite")
    suffix = "dylib" if platform.is_macos else "so"
    for_java = built / f"libcairnlog_jni.{suffix}"
    platform.strip(built / f"libcairnlog.{suffix}", for_java)
    fetched = (ROOT / "ffi" / "cmake" / "CMakeLists.txt").read_text()
    for library, package, files in (
        ("cairnlog", "cairnlog-c", built),
        ("cairnlog-lite", "cairnlog-lite", small),
    ):
        directory = WORK / "c" / library / platform.name
        run("ffi/install.sh", directory, files, library)
        write(texts, directory / "share" / "doc" / library)
        write({"CMakeLists.txt": fetched.replace("@NAME@", library)}, directory)
        archive(f"{package}-{VERSION}-{platform.name}", directory)
    return for_java


def jars(natives: dict[str, Path], texts: dict[str, str]) -> None:
    """Builds the jar, and puts the libraries of all platforms into it. Adds the starter."""
    first = next(iter(natives.values()))
    output = WORK / "java"
    native = (f"-Dcairnlog.native.dir={first.parent}", f"-Dnative.library={first.name}")
    places = (*native, f"-Dcairnlog.output={output}")
    maven = ("mvn", "-q", "-B", f"-Dmaven.repo.local={ROOT / 'target' / 'm2'}")
    run(*maven, "-f", "java/pom.xml", *places, "-DskipTests", *JAVA_GOALS)
    jar = output / "all" / f"cairnlog-{VERSION}.jar"
    jar.parent.mkdir()
    with zipfile.ZipFile(output / jar.name) as built, zipfile.ZipFile(jar, "w") as packed:
        for entry in built.infolist():
            if not entry.filename.startswith("META-INF/native/"):
                packed.writestr(entry, built.read(entry), zipfile.ZIP_DEFLATED)
        for name, library in natives.items():
            packed.write(library, f"META-INF/native/{name}/{library.name}", zipfile.ZIP_DEFLATED)
        for name, text in texts.items():
            packed.writestr(f"META-INF/{name}", text, zipfile.ZIP_DEFLATED)
    kinds = [f"-D{kind}={output}/cairnlog-{VERSION}-{kind}.jar" for kind in ("sources", "javadoc")]
    files = (f"-Dfile={jar}", "-DpomFile=java/pom.xml", *kinds)
    run(*maven, DEPLOY, f"-Durl=file://{MAVEN}", *files)

    # This pom builds the starter together with the package that it depends on.
    modules = ("-f", "tests/frameworks/spring/pom.xml", "-pl", f":{STARTER}", "--also-make")
    places = (*places, f"-Dcairnlog.spring.output={output}")
    run(*maven, *modules, *places, "-Dmaven.test.skip", *JAVA_GOALS)
    stem = output / "starter" / f"{STARTER}-{VERSION}"
    with zipfile.ZipFile(f"{stem}.jar", "a") as packed:
        packed.write(ROOT / "LICENSE", "META-INF/LICENSE", zipfile.ZIP_DEFLATED)
    kinds = [f"-D{kind}={stem}-{kind}.jar" for kind in ("sources", "javadoc")]
    files = (f"-Dfile={stem}.jar", "-DpomFile=java/spring-boot-starter/pom.xml", *kinds)
    run(*maven, DEPLOY, f"-Durl=file://{MAVEN}", *files)


def sources() -> None:
    """Packs the sources for cargo and for pip."""
    output = WORK / "crate"
    words = ("--no-verify", "--allow-dirty", "--locked", "--target-dir", output)
    run("cargo", "package", "-p", "cairnlog-log", "-p", "cairnlog", *words)
    log, engine = (f"{name}-{VERSION}" for name in ("cairnlog-log", "cairnlog"))
    shutil.copy(output / "package" / f"{log}.crate", DIST)
    # The engine's archive contains the log, so that it needs no registry to find that.
    for name in (log, engine):
        shutil.rmtree(output / name, ignore_errors=True)
        run("tar", "xzf", output / "package" / f"{name}.crate", "-C", output)
    (output / log).rename(output / engine / "log")
    (output / engine / "Cargo.lock").unlink()
    manifest, table = output / engine / "Cargo.toml", "dependencies.cairnlog-log]\n"
    manifest.write_text(manifest.read_text().replace(table, f'{table}path = "log"\n'))
    archive(engine, output / engine, "crate")
    run(VENV / "maturin", "sdist", "--manifest-path", "python/Cargo.toml", "--out", DIST)


def main() -> None:
    wanted = sys.argv[1:] or [platform.name for platform in PLATFORMS]
    platforms = [platform for platform in PLATFORMS if platform.name in wanted]
    if len(platforms) != len(wanted):
        sys.exit(f"dist: the platforms are {', '.join(one.name for one in PLATFORMS)}")
    run("tools/supply/venv.sh", "dist-venv", "requirements-dist.txt")
    run("rustup", "target", "add", *(platform.target for platform in platforms))
    for directory in (DIST, *(WORK / name for name in ("wheel", "tool", "c", "java"))):
        shutil.rmtree(directory, ignore_errors=True)
    DIST.mkdir()
    texts = {"LICENSE": (ROOT / "LICENSE").read_text(), "NOTICES": notices()}
    natives = {}
    texts_of_tool = {f"share/doc/cairnlog/{name}": text for name, text in texts.items()} | pages()
    for platform in platforms:
        natives[platform.name] = libraries(platform, texts)
        for abi in PYTHON_ABIS:
            wheel(platform, abi, texts)
        if platform.is_musl or platform.is_macos:
            tool(platform, texts_of_tool)
    jars(natives, texts)
    sources()
    sums = []
    for path in sorted(path for path in DIST.rglob("*") if path.is_file()):
        # Maven has written the checksums of its files.
        if path.suffix not in (".md5", ".sha1"):
            name = path.relative_to(DIST)
            sums.append(f"{hashlib.sha256(path.read_bytes()).hexdigest()}  {name}\n")
            print(f"{path.stat().st_size / 1e6:6.1f} MB  {name}")
    (DIST / "SHA256SUMS").write_text("".join(sums))


if __name__ == "__main__":
    main()
