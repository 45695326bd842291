"""Measures how the costs of a store grow with its size, and draws them.

    python3 bench/growth.py [--only CASE] [--yes]

Each case is measured at 1, 10 and 100 times its usual size. First this prints how much disk, memory
and time it needs. The figures go to `target/growth.json`, and the plot to `target/growth.svg`.
"""

import argparse
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parent.parent
PROGRAM = ROOT / "target" / "release" / "cairnlog-growth"

# The usual size of each case, what it counts, and its largest store in GB and in minutes.
CASES = {
    "messages": (1_000_000, "messages of 100 bytes", 26, 3),
    "queues": (1_000, "queues", 2, 4),
    "groups": (100, "consumer groups", 1, 1),
    "delayed": (100_000, "delayed messages", 4, 1),
    "files": (10, "log files of 1 GiB", 1, 1),
}
TIMES = (1, 10, 100)
MEMORY_GB = 4


def parse() -> argparse.Namespace:
    """The command line."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--only", choices=CASES, action="append", help="measure this case alone")
    parser.add_argument("--yes", action="store_true", help="do not ask before it begins")
    parser.add_argument("--directory", type=pathlib.Path, default=ROOT / "target")
    return parser.parse_args()


def agreed(names: list[str], arguments: argparse.Namespace) -> bool:
    """Says what the run needs. Asks at a terminal whether to begin."""
    disk = max(CASES[name][2] for name in names)
    minutes = sum(CASES[name][3] for name in names)
    free = shutil.disk_usage(arguments.directory).free / 1e9
    print(f"This needs {disk} GB in {arguments.directory}, where {free:.0f} GB are free, up to")
    print(f"{MEMORY_GB} GB of memory, and about {minutes} minutes.", flush=True)
    if free < 1.2 * disk:
        sys.exit("There is not enough space.")
    if arguments.yes or not sys.stdin.isatty():
        return True
    return input("Begin? [y/N] ").strip().lower() in ("y", "yes")


def measure(name: str, size: int, directory: pathlib.Path) -> dict[str, float]:
    """Runs one case at one size, in a directory of its own."""
    with tempfile.TemporaryDirectory(prefix="growth-", dir=directory) as path:
        command = [str(PROGRAM), name, str(size), os.path.join(path, "store")]
        done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True)
    return json.loads(done.stdout)


def text(name: str, value: float) -> str:
    """A figure with its unit."""
    if name == "memory":
        return f"{value / 1e6:.1f} MB"
    if name in ("open", "close", "key query"):
        return f"{value * 1000:.3g} ms" if round(value, 3) < 1 else f"{value:.3g} s"
    return f"{value:,.0f} a second"


def table(name: str, results: dict[int, dict[str, float]]) -> list[str]:
    """A Markdown table with a column for each size."""
    sizes = " | ".join(f"{size:,}" for size in results)
    lines = [f"| {CASES[name][1]} | {sizes} |", "|---" * (len(results) + 1) + "|"]
    for figure in next(iter(results.values())):
        values = " | ".join(text(figure, found[figure]) for found in results.values())
        lines.append(f"| {figure} | {values} |")
    return [*lines, ""]


def draw(found: dict[str, dict[int, dict[str, float]]], path: pathlib.Path) -> None:
    """Draws three panels: the time to open, the memory, and the speed of the last writes."""
    import matplotlib

    matplotlib.use("svg")
    matplotlib.rcParams.update({"svg.fonttype": "none", "svg.hashsalt": "cairnlog", "font.size": 9})
    from matplotlib import pyplot

    figure, panels = pyplot.subplots(1, 3, figsize=(10, 3.2), layout="constrained")
    titles = ("time to open, ms", "memory, MB", "writes a second at the end")
    for panel, title in zip(panels, titles, strict=True):
        panel.set(title=title, xscale="log", yscale="log", xlabel="times the smallest store")
        panel.grid(alpha=0.3)
    for name, sizes in found.items():
        results = list(sizes.values())
        label = CASES[name][1]
        panels[0].plot(TIMES, [one["open"] * 1000 for one in results], marker="o", label=label)
        panels[1].plot(TIMES, [one["memory"] / 1e6 for one in results], marker="o")
        written = [one.get("last appends", one.get("last groups")) for one in results]
        if all(written):
            panels[2].plot(TIMES, written, marker="o", color=panels[0].lines[-1].get_color())
    figure.legend(loc="outside lower center", ncols=len(found), frameon=False)
    figure.savefig(path, metadata={"Date": None})


def main() -> None:
    """Measures the cases, and prints a table for each."""
    arguments = parse()
    if not PROGRAM.is_file():
        sys.exit(f"{PROGRAM} does not exist: run make growth")
    names = arguments.only or list(CASES)
    if not agreed(names, arguments):
        return
    # Cases that are not measured now keep their figures.
    figures = ROOT / "target" / "growth.json"
    known = json.loads(figures.read_text()) if figures.is_file() else {}
    found: dict[str, dict[int, dict[str, float]]] = {
        name: known[name] for name in CASES if name in known
    }
    for name in names:
        found[name] = {}
        for times in TIMES:
            size = CASES[name][0] * times
            print(f"{size:,} {CASES[name][1]}", file=sys.stderr, flush=True)
            found[name][size] = measure(name, size, arguments.directory)
        print("\n".join(table(name, found[name])), flush=True)
    figures.write_text(json.dumps(found, indent=1) + "\n")
    draw(found, ROOT / "target" / "growth.svg")


if __name__ == "__main__":
    main()
