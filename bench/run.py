"""Measures cairnlog and the raw limits of this machine, and prints tables.

    python3 bench/run.py [--quick] [--only PART...] [--with PEER...] [--against CHECKOUT]

Each part is a module in `suite/`. On a shared machine, only figures of the same round can be
compared. So cairnlog, its floor, other stores and another build take turns. All rows go to the file
of `--output` as JSON. The tables go to stdout and to a `.md` file beside it.
"""

import argparse
import json
import os
import pathlib
import platform
import subprocess
import sys
import types

from suite import PARTS, calls, costs, device, finding, flushes, packs, peers, wear
from suite.against import OtherBuild
from suite.cases import ROOT, Context, measure
from suite.compiling import build_outputs
from suite.report import markdown
from suite.syncs import counter

# How long a case appends in one round, in seconds.
SECONDS = {"full": 2.0, "quick": 0.5, "smoke": 0.05}
ROUNDS = {"full": 7, "quick": 3, "smoke": 1}
PEER_WORDS = sorted({peer.word for part in PARTS.values() for peer in getattr(part, "PEERS", ())})


def absolute(path: str) -> pathlib.Path:
    return pathlib.Path(path).resolve()


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)


def processors() -> list[int]:
    """The processors to which a thread can be pinned."""
    return sorted(os.sched_getaffinity(0)) if sys.platform == "linux" else []


def parse() -> argparse.Namespace:
    """The command line."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    amount = parser.add_mutually_exclusive_group()
    amount.add_argument(
        "--quick", dest="amount", action="store_const", const="quick", help="short rounds"
    )
    amount.add_argument(
        "--smoke",
        dest="amount",
        action="store_const",
        const="smoke",
        help="so little that the figures mean nothing",
    )
    parser.add_argument(
        "--only", choices=PARTS, nargs="+", action="extend", help="measure only these parts"
    )
    parser.add_argument(
        "--with",
        dest="peer_words",
        choices=PEER_WORDS,
        nargs="*",
        help="the other stores to measure; default: all, but none with --quick",
    )
    parser.add_argument(
        "--work",
        default="",
        metavar="REGEX",
        help="in `appends`, `calls` and `streams`, measure only the rows whose names match",
    )
    parser.add_argument("--rounds", type=positive, help="default: 7, or 3 with --quick")
    parser.add_argument(
        "--seconds", type=float, help="how long a case appends; default: 2, or 0.5 with --quick"
    )
    parser.add_argument(
        "--against",
        type=absolute,
        metavar="CHECKOUT",
        help="also measure the build in CHECKOUT; the report names what that build cannot run",
    )
    parser.add_argument(
        "--processor",
        type=int,
        choices=processors(),
        help="pin single threads to this processor; default: the last one",
    )
    parser.add_argument(
        "--sync-us",
        type=int,
        metavar="N",
        help="measure many durable appends at a time, while each sync takes N microseconds longer",
    )
    parser.add_argument(
        "--large-stores",
        action="store_true",
        help="in the part `finding`, also search ten times the messages, 1,000 topics, no queues",
    )
    parser.add_argument(
        "--text",
        type=absolute,
        metavar="FILE",
        help="in the part `calls`, the bodies are lines of this file; default: those of the manual",
    )
    parser.add_argument("--directory", type=absolute, default=ROOT / "target" / "bench")
    parser.add_argument("--binaries", type=absolute, default=ROOT / "target" / "release")
    parser.add_argument(
        "--peers",
        type=absolute,
        default=ROOT / "target" / "peers",
        help="where bench/peers/build.sh built",
    )
    parser.add_argument("--output", type=absolute, default=ROOT / "target" / "bench.json")
    parser.set_defaults(amount="full")
    return parser.parse_args()


def chosen(arguments: argparse.Namespace) -> list[types.ModuleType]:
    """The parts to measure."""
    names = ["appends"] if arguments.sync_us else arguments.only or PARTS
    return [part for name, part in PARTS.items() if name in names]


def context_of(arguments: argparse.Namespace) -> Context:
    """The settings of this run."""
    amount, words, processor = arguments.amount, arguments.peer_words, arguments.processor
    if words is None:
        words = [] if amount == "quick" else PEER_WORDS
    # In a smoke run, a thread can end before it is pinned.
    if processor is None and amount != "smoke":
        processor = max(processors(), default=None)
    return Context(
        directory=arguments.directory,
        binaries=arguments.binaries,
        package=ROOT / "python",
        peers=arguments.peers,
        peer_words=frozenset(words),
        amount=amount,
        rounds=arguments.rounds or ROUNDS[amount],
        seconds=arguments.seconds or SECONDS[amount],
        counter=counter(arguments.directory),
        processor=processor,
        work=arguments.work,
        has_slow_syncs=bool(arguments.sync_us),
        has_large_stores=arguments.large_stores,
        text=arguments.text,
    )


def require_build(context: Context, parts: list[types.ModuleType]) -> None:
    """Ends the program if a build lacks something that the parts need."""
    programs = [context.binaries / "cairnlog"]
    if set(parts) - {flushes, costs, wear, packs, finding, calls}:
        programs.append(context.binaries / "cairnlog-bench")
    for path in (*programs, context.package / "cairnlog" / "_native.abi3.so"):
        if not path.is_file():
            sys.exit(f"{path} does not exist: run make bench NAME=build in that checkout")


def slow_down_syncs(microseconds: int, library: pathlib.Path) -> None:
    """Lets each sync of the programs that this one starts take longer."""
    build_outputs.calls_library(library)
    os.environ.update(LD_PRELOAD=str(library.resolve()), CALLS_SYNC_US=str(microseconds))


def main() -> None:
    """Measures the chosen parts, and writes and prints the report."""
    arguments = parse()
    arguments.directory.mkdir(parents=True, exist_ok=True)
    arguments.output.parent.mkdir(parents=True, exist_ok=True)
    if arguments.sync_us:
        slow_down_syncs(arguments.sync_us, arguments.output.with_name("slow-syncs.so"))
    context, parts = context_of(arguments), chosen(arguments)
    require_build(context, parts)
    cases = [case for part in parts for case in part.cases(context)]
    other = arguments.against and OtherBuild(arguments.against, context, parts)
    if other:
        require_build(other.context, [])
        cases = other.add_cases(cases)
    before = os.getloadavg()[0]
    try:
        results = measure(context, cases)
    except subprocess.CalledProcessError as error:
        sys.exit(f"{error}\n{error.stderr or ''}")
    rows = [row for part in parts for row in part.rows(context, results)]
    all_peers = [peer for part in parts for peer in getattr(part, "PEERS", ())]
    remarks = peers.remarks(context, all_peers, results)
    if other:
        other.compare(rows, results)
        remarks += other.remarks(rows)
    if flushes in parts or wear in parts:
        remarks += device.remarks(context.directory)
    machine: dict[str, object] = {"system": platform.system(), "release": platform.release()}
    machine |= {"cpu": cpu(), "pinned_to": context.processor}
    machine["load_average"] = [before, os.getloadavg()[0]]
    machine["syncs_counted_by"] = context.counter.name if context.counter else None
    report = {"machine": machine, "rows": rows, "remarks": remarks}
    arguments.output.write_text(json.dumps(report, indent=1) + "\n")
    text = markdown(machine, rows, remarks)
    arguments.output.with_suffix(".md").write_text(text)
    print(text, end="")


def cpu() -> str:
    """The number and model of the processors, as far as the system tells them."""
    try:
        lines = pathlib.Path("/proc/cpuinfo").read_text(encoding="utf-8").splitlines()
    except OSError:
        return platform.processor()
    names = [line.partition(":")[2].strip() for line in lines if line.startswith("model name")]
    return f"{len(names)} x {names[0]}" if names else platform.processor()


if __name__ == "__main__":
    main()
