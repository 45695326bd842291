"""Scenarios that deploy the web applications of docs/python.md, while clients send orders.

Every order that a client got an answer for must be in the store once. Each of them must be charged
for exactly once, at the first attempt. Only the orders that a killed process was running may be
charged for again.

SPDX-License-Identifier: Apache-2.0
"""

import argparse
import asyncio
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack, chdir
from pathlib import Path

import cairnlog
from durability.workers.judge import Job, Tally
from durability.workers.scenario import HERE, PATIENCE_SECONDS, Scenario, Worker
from durability.workers.web_server import GUNICORN, UVICORN, WebServer
from harness.build_outputs import CHECKOUT, built

CRON_JOB = [sys.executable, str(HERE / "cron_job.py")]
SIGNALS = {"hup": signal.SIGHUP, "term": signal.SIGTERM, "kill": signal.SIGKILL}
# Ended by itself, or by one of the signals. Java adds 128 to the number of a signal.
GOOD_ENDS = {0, 128 + signal.SIGHUP, 128 + signal.SIGTERM, -signal.SIGHUP, -signal.SIGTERM}
# The threads of the listener in a web application.
AT_WORK = 4


def noted(what: str) -> list[str]:
    """The orders in the output. Threads that print together can share a line."""
    text = "".join(log.read_text() for log in Path().glob("log*"))
    return re.findall(rf"{what}: (order [\d.]+)", text)


def wait_until_done(store: cairnlog.Store, group: str) -> None:
    """Waits until a group has acknowledged all messages."""
    end = time.monotonic() + PATIENCE_SECONDS
    while (queues := store.group_progress(group)) == [] or any(queue.lag for queue in queues):
        assert time.monotonic() < end, f"{group} does not continue: {queues}"
        time.sleep(0.01)


class Deployment(Scenario):
    """A subclass says in `deploy` what happens. It runs in the scenario's folder."""

    languages: tuple[str, ...] = ()
    group, topic = "shipping", "orders"
    other_groups: tuple[str, ...] = ()
    """The groups that need every order, beside that of the web applications."""

    def __init__(self, folder: Path, given: argparse.Namespace) -> None:
        super().__init__(folder, given)
        self.store, self.rounds = folder / "orders", given.rounds or 20
        self.judge.has_workers = bool(self.commands)
        self.servers: list[WebServer] = []
        self.cron_jobs: list[tuple[subprocess.Popen[bytes], Path]] = []

    async def deploy(self) -> None:
        raise NotImplementedError

    def serve(self, server: WebServer, deploy: Callable[[WebServer], None]) -> None:
        """Starts a server, and deploys it in each round."""
        self.servers.append(server)
        with server:
            for _ in range(self.rounds):
                server.wait_for_more()
                deploy(server)
            server.wait_for_more()

    def start_cron_job(self) -> None:
        output = Path(f"log cron {len(self.cron_jobs)}")
        with output.open("wb") as log:
            process = subprocess.Popen(CRON_JOB, stdout=log, stderr=self.errors)
        self.cron_jobs.append((process, output))

    def end_cron_jobs(self, good_ends: set[int]) -> None:
        for process, output in self.cron_jobs:
            status = process.wait(PATIENCE_SECONDS)
            assert status in good_ends, f"{output} has ended with {status}"

    def tell_judge(self) -> None:
        """Charges for the rest of the orders, and reports what was answered and charged for."""
        charged = noted("charged")
        with cairnlog.Store.open(self.store, shared=True) as store:
            with store.consumer("billing", self.topic, start_from="first") as consumer:
                while any(queue.lag for queue in store.group_progress("billing")):
                    (delivery,) = consumer.poll(1, PATIENCE_SECONDS)
                    charged.append(delivery.message.text())
                    assert delivery.reconsume_times == 0, f"{charged[-1]} came again"
                    delivery.acknowledge()
            others = [topic for topic in store.topics() if topic.startswith("%")]
            assert not others, f"orders failed: {others}"
        for name in [*noted("sent"), *(name for one in self.servers for name in one.sent)]:
            self.judge.appending(Job(name))
        for name in [*noted("answered"), *(name for one in self.servers for name in one.answered)]:
            self.judge.jobs[name].append = "acknowledged"
        killed = sum(server.killed for server in self.servers)
        killed += sum(process.returncode < 0 for process, _ in self.cron_jobs)
        self.judge.figures["processes killed that charge"] = killed
        self.judge.tallies.append(Tally("billing", charged, AT_WORK * killed))

    def create_store(self) -> None:
        """The judge reads all orders in the log. The applications inherit the setting for that."""
        with cairnlog.Store.open(self.store, preset="jobs", retention_enable=False) as store:
            for group in ("billing", *self.other_groups):
                store.consumer(group, self.topic).close()

    async def play(self) -> None:
        for example in (CHECKOUT / "python" / "examples").glob("web_*.py"):
            shutil.copy(example, self.folder)
        self.create_store()
        with chdir(self.folder):
            await self.deploy()
            self.tell_judge()


class Hup(Deployment):
    async def deploy(self) -> None:
        self.serve(WebServer(GUNICORN), WebServer.hup)


class Reload(Deployment):
    async def deploy(self) -> None:
        server = WebServer(UVICORN, how="--reload")
        self.serve(server, lambda _: os.utime("web_application_async.py"))


class Term(Deployment):
    async def deploy(self) -> None:
        self.serve(WebServer(GUNICORN), WebServer.term)


class Kill(Deployment):
    async def deploy(self) -> None:
        self.serve(WebServer(GUNICORN), WebServer.kill)


class Cron(Deployment):
    """Starts jobs that overlap."""

    def create_store(self) -> None:
        """Leaves that to the jobs, which all try it at once. They name no preset."""

    async def deploy(self) -> None:
        for _ in range(self.rounds):
            self.start_cron_job()
        self.end_cron_jobs({0})


class Mail(Deployment):
    """Lets the tool consume the same orders in a group of its own, while workers are killed."""

    other_groups = ("mail",)

    async def deploy(self) -> None:
        tool = [built("cairnlog"), "consume", self.store, "-t", "orders", "-g", "mail", "--follow"]
        with ExitStack() as running, cairnlog.Store.open(self.store, shared=True) as store:
            with Path("mails").open("wb") as mails:
                other = subprocess.Popen(tool, stdout=mails, stderr=self.errors)
            running.callback(other.wait, PATIENCE_SECONDS)
            running.callback(other.terminate)
            self.serve(WebServer(GUNICORN), WebServer.kill)
            wait_until_done(store, "mail")
        self.judge.tallies.append(Tally("mail", Path("mails").read_text().splitlines()))


class Together(Deployment):
    """Two web servers, cron jobs and a listener in each language share the store. In each round,
    one of them gets a signal. Its successor begins at once, while it may still be ending."""

    languages = Scenario.languages
    other_groups = (Deployment.group,)

    async def add(self, language: str) -> None:
        listen = f"listen 5 {self.group} {self.topic} start_from=first max_crashes=0"
        await self.start(language, "open shared=true", listen, "wait")

    def worker(self, language: str) -> Worker:
        return next(one for one in self.workers if one.language == language)

    async def wait_for_more(self, program: WebServer | str) -> None:
        """Waits until the newest process of a program has done something."""
        if isinstance(program, WebServer):
            await asyncio.to_thread(program.wait_for_more)
        elif program == "cron":
            process, output = self.cron_jobs[-1]
            await self.until(
                "a cron job stores an order",
                lambda: process.poll() is not None or "answered" in output.read_text(),
                0.01,
            )
        else:
            worker = self.worker(program)
            await self.until(
                f"{worker.name} works", lambda: worker.reports and not worker.unanswered, 0.01
            )

    def stop(self, worker: Worker, number: signal.Signals) -> None:
        if number == signal.SIGKILL:
            self.kill(worker)
        else:
            worker.good_ends = {status for status in GOOD_ENDS if status >= 0}
            worker.signal(number)
            self.workers.remove(worker)

    async def signal(self, program: WebServer | str, how: str) -> None:
        if isinstance(program, WebServer):
            self.note(f"the server on port {program.port} gets", how)
            await asyncio.to_thread(getattr(program, how))
        elif program == "cron":
            self.note("a cron job gets", how)
            self.cron_jobs[-1][0].send_signal(SIGNALS[how])
            self.start_cron_job()
        else:
            self.stop(self.worker(program), SIGNALS[how])
            await self.add(program)

    async def deploy(self) -> None:
        for language in self.commands:
            await self.add(language)
        self.start_cron_job()
        # uvicorn kills a worker that is silent for this time. The judge does not count that kill.
        flags = "--workers 4 --timeout-worker-healthcheck 30"
        with WebServer(GUNICORN) as one, WebServer(UVICORN, 8001, how=flags) as two:
            self.servers = [one, two]
            programs: list[WebServer | str] = [one, two, "cron", *self.commands]
            moves: list[tuple[WebServer | str, str]] = []
            for _ in range(self.rounds):
                if not moves:
                    moves = [(program, how) for program in programs for how in SIGNALS]
                    self.chance.shuffle(moves)
                program, how = moves.pop()
                await self.wait_for_more(program)
                await self.signal(program, how)
            for program in programs:
                await self.wait_for_more(program)
        await asyncio.to_thread(self.end_cron_jobs, GOOD_ENDS | {-signal.SIGKILL})
        with cairnlog.Store.open(self.store, shared=True) as store:
            await asyncio.to_thread(wait_until_done, store, self.group)
            for worker in list(self.workers):
                self.stop(worker, signal.SIGTERM)
            await self.until_all_end()


DEPLOYMENTS = (Hup, Reload, Term, Cron, Kill, Mail, Together)
