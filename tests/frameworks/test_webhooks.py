"""The example python/examples/webhooks keeps its limit and its results while workers are killed."""

import contextlib
import json
import os
import random
import shutil
import signal
import socket
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.request import Request, urlopen

from harness.build_outputs import CHECKOUT
from harness.seeds import seed
from real_workers import MAX_SECONDS, Processes, until

CUSTOMERS = 300
# After the fifth crash, a job would be a dead letter.
KILLS = 4
PORT = 8000


def status_of(event):
    return 200 + event % 3


class Receivers(ThreadingHTTPServer):
    """The servers of all customers. A path has the generation of the workers, and the customer."""

    request_queue_size = 256

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Receiver)
        self.lock = threading.Lock()
        self.running = Counter()
        self.most = Counter()
        self.received = set()

    def handle_error(self, *_):
        """The connections of killed workers break."""


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self):
        server = self.server
        _, _, customer = self.path.split("/")
        event = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["id"]
        with server.lock:
            server.running[self.path] += 1
            server.most[customer] = max(server.most[customer], server.running[self.path])
        time.sleep(0.02)
        with server.lock:
            server.running[self.path] -= 1
            server.received.add(event)
        self.send_response(status_of(event))
        self.end_headers()

    def log_message(self, *_):
        pass


def send(customer, event):
    url = f"http://127.0.0.1:{PORT}/customers/{customer}/events"
    request = Request(url, json.dumps({"id": event}).encode(), {"Content-Type": "application/json"})
    with urlopen(request, timeout=2 * MAX_SECONDS) as response:
        return json.load(response)


def is_listening():
    with socket.socket() as connection:
        return connection.connect_ex(("127.0.0.1", PORT)) == 0


def test_each_caller_gets_its_result_and_no_customer_more_than_two_requests(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    shutil.copy(CHECKOUT / "python/examples/webhooks/app.py", ".")
    chance = random.Random(seed())
    # The events of a customer come together, and the first customer has a backlog.
    customers = [0] * 100 + [number for number in range(1, CUSTOMERS) for _ in range(5)]
    with Receivers() as receivers, contextlib.closing(Processes()) as processes:
        threading.Thread(target=receivers.serve_forever, daemon=True).start()

        def start_workers(generation):
            address = f"http://127.0.0.1:{receivers.server_port}/{generation}"
            monkeypatch.setenv("WEBHOOK_RECEIVERS", address)
            return processes.start("-m", "cairnlog", "worker", "app:tasks", "--processes", "3")

        # The first workers lead the store, so their end is a failover, too.
        workers = start_workers(0)
        until(lambda: os.path.exists("data/commitlog"))
        processes.start("-m", "uvicorn", "--log-level", "warning", "--port", str(PORT), "app:api")
        until(is_listening)
        with ThreadPoolExecutor(200) as callers:
            answers = callers.map(send, customers, range(len(customers)))
            kills = sorted(chance.sample(range(1, len(customers)), KILLS))
            for generation, count in enumerate(kills, 1):
                until(lambda count=count: len(receivers.received) >= count)
                os.killpg(workers.pid, signal.SIGKILL)
                workers = start_workers(generation)
            assert list(answers) == [status_of(event) for event in range(len(customers))]
        receivers.shutdown()
    assert len(receivers.most) == CUSTOMERS
    assert max(receivers.most.values()) == 2
