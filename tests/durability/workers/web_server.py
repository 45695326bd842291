"""A web server with an application of docs/python.md, and clients that send it orders.

SPDX-License-Identifier: Apache-2.0
"""

import http.client
import itertools
import os
import random
import signal
import subprocess
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path

from durability.workers.scenario import PATIENCE_SECONDS
from harness.seeds import seed

CLIENTS = 4
# The orders that must be answered before and after each deployment.
ORDERS = 20

GUNICORN = (
    "gunicorn -k gthread --workers 4 --threads 8 --no-control-socket --bind 127.0.0.1:{port} "
    "web_application"
)
UVICORN = "uvicorn {how} --port {port} web_application_async:application"


class WebServer:
    """Runs until the end of a `with` block. Its output goes to the files `log` and `errors`."""

    def __init__(self, words: str, port: int = 8000, **more: str) -> None:
        self._command = [sys.executable, "-m", *words.format(port=port, **more).split()]
        self.port = port
        # The orders that clients have sent, each only once, and those that the server acknowledged.
        self.sent: list[str] = []
        self.answered: list[str] = []
        self.killed = 0
        self._chance = random.Random(seed())
        self._numbers = itertools.count()
        self._stopped = threading.Event()
        self._clients = [threading.Thread(target=self._send_orders) for _ in range(CLIENTS)]

    def __enter__(self) -> WebServer:
        self._start()
        for client in self._clients:
            client.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopped.set()
        for client in self._clients:
            client.join()
        self._process.terminate()
        self._process.wait(PATIENCE_SECONDS)

    def _start(self) -> None:
        with Path("log").open("ab") as log, Path("errors").open("ab") as errors:
            self._process = subprocess.Popen(self._command, stdout=log, stderr=errors)

    def _send_orders(self) -> None:
        while not self._stopped.wait(0.005):
            order = f"order {self.port}.{next(self._numbers)}"
            connection = http.client.HTTPConnection(
                "127.0.0.1", self.port, timeout=PATIENCE_SECONDS
            )
            try:
                connection.connect()
                self.sent.append(order)
                connection.request("POST", "/", order)
                if connection.getresponse().status == 201:
                    self.answered.append(order)
            except OSError, http.client.HTTPException:
                # The server does not run at the moment, or has not stored the order.
                continue
            finally:
                connection.close()

    def wait_for_more(self) -> None:
        """Waits until the server has answered some more orders."""
        enough = len(self.answered) + ORDERS
        end = time.monotonic() + PATIENCE_SECONDS
        while len(self.answered) < enough:
            assert self._process.poll() is None, "the server has ended"
            assert time.monotonic() < end, "the server does not answer"
            time.sleep(0.01)

    def hup(self) -> None:
        """Lets the server replace its workers."""
        self._process.send_signal(signal.SIGHUP)

    def term(self) -> None:
        """Stops the server, and starts it again."""
        self._process.terminate()
        self._process.wait(PATIENCE_SECONDS)
        self._start()

    def kill(self) -> None:
        """Kills a worker. The server starts another one."""
        pid = self._process.pid
        children = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
        self._chance.shuffle(children)
        for child in children:
            # After `hup`, an old worker can end at any moment.
            with suppress(FileNotFoundError, ProcessLookupError):
                # The helper process of multiprocessing has no part in this.
                if b"resource_tracker" not in Path(f"/proc/{child}/cmdline").read_bytes():
                    os.kill(int(child), signal.SIGKILL)
                    self.killed += 1
                    return
        raise AssertionError("the server has no worker")
