"""Runs the example application of the starter as a real process, beside a mock of its mail service.

SPDX-License-Identifier: Apache-2.0
"""

import json
import re
import sqlite3
import subprocess
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from harness.build_outputs import CHECKOUT, QUICK_JVM, built

MAX_SECONDS = 240
# A process ends with the test's process, also if that is killed.
MORTAL = ("setpriv", "--pdeathsig", "KILL")


def wait_until(condition: Callable[[], Any]) -> Any:
    deadline = time.monotonic() + MAX_SECONDS
    while not (result := condition()):
        assert time.monotonic() < deadline, "the time ran out"
        time.sleep(0.05)
    return result


class MailService(ThreadingHTTPServer):
    """Notes each mail. While `answers` is not set, it lets the jobs wait."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _MailRequest)
        self.mails: list[str] = []
        self.answers = threading.Event()
        self.answers.set()

    def handle_error(self, *_: Any) -> None:
        """A shop that was killed cannot take its answer."""


class _MailRequest(BaseHTTPRequestHandler):
    server: MailService

    def do_POST(self) -> None:
        if length := self.headers["Content-Length"]:
            body = self.rfile.read(int(length))
        else:
            body = b""
            while chunk := self.rfile.read(int(self.rfile.readline(), 16) + 2)[:-2]:
                body += chunk
        self.server.mails.append(body.decode())
        self.server.answers.wait()
        self.send_response(204)
        self.send_header("Connection", "close")
        self.end_headers()


class Deployment(ExitStack):
    """A directory with a database and a store, and the processes that use them."""

    def __init__(self, directory: Path) -> None:
        super().__init__()
        self.directory = directory
        self.store = directory / "disk" / "jobs"
        self.store.parent.mkdir()
        self.prefix: Sequence[str] = ()
        self.service = self.enter_context(MailService())
        threading.Thread(target=self.service.serve_forever, args=(0.05,), daemon=True).start()
        self.callback(self.service.shutdown)
        self.callback(self.service.answers.set)

    def spawn(self, *command: Any, **options: Any) -> subprocess.Popen[bytes]:
        process = subprocess.Popen([*self.prefix, *MORTAL, *command], cwd=self.directory, **options)
        self.enter_context(process)
        self.callback(process.kill)
        return process

    def use_small_disk(self) -> Path:
        """Gives later processes 20 MB for the store. Returns this process's path to that disk."""
        mount = 'mount -t tmpfs -o size=20M none "$0" && echo && exec cat'
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        holder = self.spawn("unshare", "-rm", "sh", "-c", mount, self.store.parent, **pipes)
        assert holder.stdout and holder.stdout.readline(), "no file system can be mounted here"
        place = (f"--target={holder.pid}", f"--wd={self.directory}")
        self.prefix = ("nsenter", "--user", "--mount", "--preserve-credentials", *place)
        return Path(f"/proc/{holder.pid}/root{self.store.parent}")

    def tool(self, command: str, *words: str, text: str = "") -> subprocess.CompletedProcess[str]:
        whole = [*self.prefix, built("cairnlog"), command, self.store, *words]
        return subprocess.run(
            whole, input=text, capture_output=True, text=True, timeout=MAX_SECONDS, check=False
        )

    def serve(self, **options: str) -> subprocess.Popen[bytes]:
        """Creates the store, and starts its leader."""
        settings = self.directory / "store.conf"
        settings.write_text("".join(f"{name}={value}\n" for name, value in options.items()))
        created = self.tool(
            "append", "-t", "unread", "--preset=jobs", f"--conf={settings}", text="-"
        )
        assert created.returncode == 0, created.stderr
        leader = self.spawn(built("cairnlog"), "serve", self.store)
        wait_until(Path(f"/proc/{leader.pid}/root{self.store}/socket").exists)
        return leader

    def column(self, query: str) -> set[int]:
        with closing(sqlite3.connect(self.directory / "shop.db", timeout=MAX_SECONDS)) as database:
            return {number for (number,) in database.execute(query)}

    def orders(self, condition: str = "TRUE") -> set[int]:
        return self.column(f"SELECT number FROM orders WHERE {condition}")


class Shop:
    """A process of the example, which run.sh has built for this version of Boot."""

    def __init__(self, deployment: Deployment, boot: int, *properties: str) -> None:
        self._log = deployment.directory / f"{len(list(deployment.directory.glob('*.log')))}.log"
        settings = (
            "server.port=0",
            f"cairnlog.path={deployment.store}",
            f"shop.mail-service=http://127.0.0.1:{deployment.service.server_port}/",
            "shop.report=365d",
            f"spring.lifecycle.timeout-per-shutdown-phase={2 * MAX_SECONDS}s",
            "server.tomcat.connection-timeout=-1",
            "logging.level.org.springframework.boot.availability=debug",
            "management.metrics.observations.include-active-long-task-timer=true",
            *properties,
        )
        # Boot's images allow so little direct memory.
        java = ["java", *QUICK_JVM, "-XX:MaxDirectMemorySize=10m"]
        java += [f"-Djava.io.tmpdir={deployment.directory}", *(f"-D{one}" for one in settings)]
        jar = CHECKOUT / "target" / f"spring-{boot}" / "shop" / "shop.jar"
        with self._log.open("wb") as log:
            self.process = deployment.spawn(*java, "-jar", jar, stdout=log, stderr=log)
        deployment.callback(lambda: print(self.log()))
        self.await_log("ReadinessState changed to ACCEPTING_TRAFFIC")
        assert f"(v{boot}." in self.log()

    def log(self) -> str:
        return self._log.read_text()

    def await_log(self, pattern: str) -> re.Match[str]:
        wait_until(lambda: re.search(pattern, self.log()) or self.process.poll() is not None)
        found = re.search(pattern, self.log())
        assert found, f"the shop has ended without {pattern!r}"
        return found

    def connect(self) -> HTTPConnection:
        port = int(self.await_log(r"Tomcat started on port (\d+)")[1])
        return HTTPConnection("127.0.0.1", port, timeout=MAX_SECONDS)

    def order(self, number: int) -> int:
        """Returns the status of the answer."""
        with closing(self.connect()) as connection:
            body = json.dumps({"number": number, "email": "ada@example.com"})
            connection.request("POST", "/orders", body, {"Content-Type": "application/json"})
            return connection.getresponse().status

    def actuator(self, path: str) -> Any:
        with closing(self.connect()) as connection:
            connection.request("GET", f"/actuator/{path}")
            return json.load(connection.getresponse())

    def methods_of_begun_requests(self) -> list[str]:
        """The HTTP methods of all requests that have reached the application."""
        tags = self.actuator("metrics/http.server.requests.active")["availableTags"]
        return next(tag["values"] for tag in tags if tag["tag"] == "method")
