"""Deploys the web applications of docs/python.md again and again, while clients send orders.

    target/venv/bin/python tests/deployments.py [--rounds N] [KIND...]

KIND is `hup`, `reload`, `term`, `cron`, `kill`, `mail` or `together`; by default all. Each is
deployed 20 times; `together` gets so many signals, and with 400 of them takes about ten minutes.

Every order that a client got an answer for must be in the store once. Each of them must be charged
for exactly once, at the first attempt. Only the orders that a killed worker was running may be
charged for again. Runs in a network that has only the loopback interface.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import argparse
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Callable
from pathlib import Path

import cairnlog
import loopback
from build_outputs import built
from together import CRON_JOB, together, wait_until_done
from web_server import GUNICORN, PATIENCE_SECONDS, UVICORN, WebServer

ROOT = Path(__file__).resolve().parents[1]
EXAMPLES = ROOT / "python" / "examples"
# The orders that were acknowledged, and how many processes were killed that charge for them.
Outcome = tuple[list[str], int]


def serve(server: WebServer, rounds: int, deploy: Callable[[WebServer], None]) -> Outcome:
    """Starts a server, and deploys it."""
    with server:
        for _ in range(rounds):
            server.wait_for_more()
            deploy(server)
        server.wait_for_more()
    return server.answered, server.killed


def reload(_: WebServer) -> None:
    os.utime("web_application_async.py")


def mail(rounds: int) -> Outcome:
    """Lets the tool consume the same orders in a group of its own, while workers are killed."""
    tool = [built("cairnlog"), "consume", "orders", "-t", "orders", "-g", "mail", "--follow"]
    with Path("mails").open("wb") as mails, Path("tool errors").open("wb") as errors:
        Path("orders").mkdir()
        with cairnlog.Store.open("orders", shared=True) as store:
            store.create_topic("orders", 8)
            other = subprocess.Popen(tool, stdout=mails, stderr=errors)
            answered, killed = serve(WebServer(GUNICORN), rounds, WebServer.kill)
            wait_until_done(store, "mail")
        other.terminate()
        other.wait(PATIENCE_SECONDS)
    mailed = Counter(Path("mails").read_text().splitlines())
    assert set(answered) <= set(mailed), f"no mail: {set(answered) - set(mailed)}"
    assert set(mailed.values()) == {1}, f"more than one mail: {mailed.most_common(3)}"
    return answered, killed


def cron(rounds: int) -> Outcome:
    """Starts jobs that overlap."""
    with Path("log").open("ab") as log, Path("errors").open("ab") as errors:
        jobs = [subprocess.Popen(CRON_JOB, stdout=log, stderr=errors) for _ in range(rounds)]
        assert [job.wait(PATIENCE_SECONDS) for job in jobs] == [0] * rounds
    return [], 0


def noted(what: str) -> list[str]:
    """The orders in the output. Threads that print together can share a line."""
    text = "".join(log.read_text() for log in Path().glob("log*"))
    return re.findall(rf"{what}: (order [\d.]+)", text)


def check(answered: list[str], most_again: int) -> str:
    """Compares what was answered, stored and charged for. Some orders may be charged for again."""
    answered = answered + noted("answered")
    with cairnlog.Store.open("orders", shared=True) as store:
        charged = noted("charged")
        with store.consumer("billing", "orders", start_from="first") as consumer:
            while any(queue.lag for queue in store.group_progress("billing")):
                (delivery,) = consumer.poll(1, PATIENCE_SECONDS)
                charged.append(delivery.message.text())
                assert delivery.reconsume_times == 0, f"{charged[-1]} came again"
                delivery.acknowledge()
        stored = [message.text() for message in store.scan(topic="orders")]
        others = [topic for topic in store.topics() if topic.startswith("%")]
    lost = set(answered) - set(stored)
    assert not lost, f"lost: {sorted(lost)}"
    again = [order for order, times in Counter(charged).items() if times > 1]
    assert len(again) <= most_again, f"charged for more than once: {again}"
    twice = [order for order, times in Counter(stored).items() if times > 1]
    assert not twice, f"stored more than once: {twice}"
    assert set(charged) == set(stored), f"not charged for: {set(stored) - set(charged)}"
    assert not others, f"orders failed: {others}"
    return f"{len(answered)} orders answered, {len(stored)} stored and charged for"


KINDS: dict[str, Callable[[int], Outcome]] = {
    "hup": lambda rounds: serve(WebServer(GUNICORN), rounds, WebServer.hup),
    "reload": lambda rounds: serve(WebServer(UVICORN, how="--reload"), rounds, reload),
    "term": lambda rounds: serve(WebServer(GUNICORN), rounds, WebServer.term),
    "cron": cron,
    "kill": lambda rounds: serve(WebServer(GUNICORN), rounds, WebServer.kill),
    "mail": mail,
    "together": together,
}
# The threads of a listener.
AT_WORK = 4


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=20)
    parser.add_argument("kinds", nargs="*", default=[], metavar="KIND")
    given = parser.parse_args()
    # The servers and workers take it, also if this program was started with nohup.
    signal.signal(signal.SIGHUP, signal.SIG_DFL)
    if loopback.alone([]) != []:
        os.execv(sys.executable, loopback.alone([sys.executable, *sys.argv]))
    for kind in given.kinds or KINDS:
        folder = tempfile.mkdtemp(prefix="cairnlog-deployments-")
        for example in EXAMPLES.glob("web_*.py"):
            shutil.copy(example, folder)
        os.chdir(folder)
        try:
            answered, killed = KINDS[kind](given.rounds)
            print(f"{kind}: {check(answered, AT_WORK * killed)}", flush=True)
        except BaseException:
            print(f"{kind}:", Path("errors").read_text()[-3000:], file=sys.stderr)
            print(f"The store and all logs are kept in {folder}.", file=sys.stderr)
            raise
        os.chdir(ROOT)
        shutil.rmtree(folder)


if __name__ == "__main__":
    main()
