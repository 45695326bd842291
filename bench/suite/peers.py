"""Other stores, which are measured with the same work as cairnlog and in the same rounds.

`bench/peers/build.sh` builds or installs them, except for the system's libraries in C. If a store
is missing or fails, a remark in the report says so.
"""

import dataclasses
import functools
import pathlib
import re
import shutil
import subprocess
from collections.abc import Callable, Iterable
from typing import Literal

from . import figures
from .cases import ROOT, Case, Context, Results
from .syncs import Result

JVM_OPTIONS = ROOT / "bench" / "java-peers" / "jvm.options"
# After these rounds, a store continues only if it has reached this share of the fastest other one.
ROUNDS_OF_ALL, LEAST_SHARE = 2, 0.7


@dataclasses.dataclass(frozen=True)
class Peer:
    """Another store."""

    # The name for `--with` and for the programs. In Python, it is the name of the package.
    word: str
    # The name for people, with the version.
    name: str
    language: Literal["C", "Rust", "Java", "Python", "Python's standard library"]
    # A program that must be installed.
    server: str = ""
    # A library that must be installed, by its name for pkg-config.
    library: str = ""

    def why_missing(self, context: Context) -> str | None:
        """The reason why this run cannot measure the store, or None if it can."""
        if self.word not in context.peer_words:
            return "not chosen"
        if self.server and not shutil.which(self.server):
            return f"missing, because {self.server} is not installed"
        if self.library and not pkg_config(self.library, "--modversion"):
            return f"missing, because pkg-config does not find the library {self.library}"
        match self.language:
            case "Rust":
                is_built = self.word in rust_words(rust_program(context))
            case "Java":
                is_built = (context.peers / "java" / "classes").exists()
            case "Python":
                is_built = (context.peers / "python" / self.word).exists()
            case _:
                is_built = True
        return None if is_built else "missing, because bench/peers/build.sh has not built it"


CHRONICLE = Peer("chronicle", "Chronicle Queue 2026.4", "Java")


def pkg_config(library: str, *options: str) -> list[str]:
    """The words that pkg-config prints. Empty if it or the library is not installed."""
    if not shutil.which("pkg-config"):
        return []
    command = ["pkg-config", *options, library]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout.split()


def system_library(word: str, name: str, library: str) -> Peer:
    """A store in C, in the version that the system has."""
    return Peer(word, " ".join([name, *pkg_config(library, "--modversion")]), "C", library=library)


def present(context: Context, peers: Iterable[Peer]) -> list[Peer]:
    """The stores that this run measures."""
    return [peer for peer in peers if peer.why_missing(context) is None]


def rust_program(context: Context) -> pathlib.Path:
    """The program that measures the stores in Rust."""
    return context.peers / "release" / "peer-bench"


@functools.cache
def rust_words(program: pathlib.Path) -> list[str]:
    """The words of the program's help, which lists the stores that it was built with."""
    if not program.exists():
        return []
    return re.findall(r"[\w-]+", subprocess.check_output([program, "--help"], text=True))


def java(context: Context, main: str, *options: str) -> list[str]:
    """The command for a class of `bench/java-peers`."""
    path = f"{context.peers}/java/classes:{context.peers}/java/lib/*"
    return ["java", f"@{JVM_OPTIONS}", *options, "-cp", path, f"io.cairnlog.peers.{main}"]


def case_name(peer: Peer, group: str) -> str:
    return f"{peer.name}: {group}"


def reason_of(error: Exception) -> str:
    """Why a program has failed, in one line."""
    if isinstance(error, subprocess.TimeoutExpired):
        return f"did not end within {error.timeout:g} s"
    errors = (error.stderr or "") if isinstance(error, subprocess.CalledProcessError) else ""
    lines = (errors.strip() or str(error) or repr(error)).splitlines()
    # Python prints the message after the stack, and the other languages before it.
    return lines[-1 if "Traceback" in errors else 0]


def case(peer: Peer, group: str, measure: Callable[[Context], Result]) -> Case:
    """Makes the case of a store. If a round fails, its result has only `failure`, the reason."""

    def attempt(context: Context) -> Result:
        try:
            return measure(context)
        except subprocess.SubprocessError as error:
            return {"failure": reason_of(error)}

    return Case(case_name(peer, group), attempt, group)


def only_the_fastest(cases: list[Case]) -> list[Case]:
    """Lets the stores of one group stop early if they are far behind the fastest of them."""

    def is_close(own: Case, results: Results) -> bool:
        def best(one: Case) -> float:
            rounds = results[one.name][:ROUNDS_OF_ALL]
            return max((result.get("messages_per_second", 0) for result in rounds), default=0)

        is_new = len(results[own.name]) < ROUNDS_OF_ALL
        return is_new or best(own) >= LEAST_SHARE * max(map(best, cases))

    return [dataclasses.replace(one, goes_on=functools.partial(is_close, one)) for one in cases]


def add(row: figures.Row, peer: Peer, rounds: list[Result], figure: str, **details: object) -> None:
    """Adds the comparison with a store to a row, without the rounds in which that store failed."""
    both = zip(row["values"], rounds, strict=False)
    if pairs := [(ours, theirs[figure]) for ours, theirs in both if "failure" not in theirs]:
        row["peers"].append(
            figures.comparison(peer.name, row["unit"], *zip(*pairs, strict=True)) | details
        )


def remarks(context: Context, peers: Iterable[Peer], results: Results) -> list[str]:
    """The stores that were not measured or failed, with the reason."""
    absent: dict[str, list[str]] = {}
    for peer in dict.fromkeys(peers):
        if why := peer.why_missing(context):
            absent.setdefault(why, []).append(peer.name)
    failures = {
        f"{name}: {result['failure']}"
        for name, rounds in results.items()
        for result in rounds
        if "failure" in result
    }
    lines = [f"{why.capitalize()}: {'; '.join(names)}." for why, names in absent.items()]
    return lines + sorted(failures)
