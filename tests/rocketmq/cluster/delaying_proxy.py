"""Puts a distance between programs and their cluster.

The proxy runs in a process of its own, so that it does not slow down a client in Python. It
replaces the addresses in the answers of name servers, and so also gets between a client and each
broker.

SPDX-License-Identifier: Apache-2.0
"""

import itertools
import os
import random
import re
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from queue import SimpleQueue

HOST = "127.0.0.1"
# A server keeps its distance for so long.
STEADY_SECONDS = 5
# All ports have five digits, so a frame keeps its length.
ADDRESS = re.compile(rb"(?<=127\.0\.0\.1:)\d{5}")


@contextmanager
def far_away(address: str, least_ms: float = 0, most_ms: float = 150) -> Iterator[str]:
    """Gives an address for the same servers, with a round trip between these two times."""
    command = [sys.executable, __file__, address, str(least_ms), str(most_ms)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as proxy:
        assert proxy.stdout
        try:
            yield proxy.stdout.readline().decode().strip()
        finally:
            proxy.kill()


def start(work: Callable[..., None], *arguments: object) -> threading.Thread:
    thread = threading.Thread(target=work, args=arguments, daemon=True)
    thread.start()
    return thread


def connect(port: int) -> socket.socket | None:
    with suppress(OSError):
        return socket.create_connection((HOST, port))
    return None


class Proxy:
    """Has a port for each server whose address it has seen."""

    def __init__(self, least_ms: float, most_ms: float) -> None:
        self._least_ms = least_ms
        self._most_ms = most_ms
        self._seed = os.getenv("CAIRNLOG_SEED", "1")
        self._begin = time.monotonic()
        self._own_ports: dict[int, int] = {}
        self._unused_ports = itertools.count(20_000)
        self._lock = threading.Lock()

    def redirect(self, text: bytes) -> bytes:
        return ADDRESS.sub(lambda port: b"%d" % self._port_for(int(port[0])), text)

    def _port_for(self, server_port: int) -> int:
        with self._lock:
            while server_port not in self._own_ports:
                # Another proxy can have the port.
                with suppress(OSError):
                    port = next(self._unused_ports)
                    start(self._listen, socket.create_server((HOST, port)), port, server_port)
                    self._own_ports[server_port] = port
            return self._own_ports[server_port]

    def _listen(self, listener: socket.socket, port: int, server_port: int) -> None:
        while True:
            client = listener.accept()[0]
            if server := connect(server_port):
                start(self._serve, client, server, port)
                continue
            # Clients must see that the server refuses connections.
            listener.close()
            client.close()
            while not (server := connect(server_port)):
                time.sleep(0.2)
            server.close()
            listener = socket.create_server((HOST, port))

    def _serve(self, client: socket.socket, server: socket.socket, port: int) -> None:
        with client, server:
            answers = start(self._forward, server, client, port)
            self._forward(client, server, port)
            answers.join()

    def _one_way_seconds(self, port: int) -> float:
        period = (time.monotonic() - self._begin) // STEADY_SECONDS
        draw = random.Random(f"{self._seed} {port} {period}")
        return draw.uniform(self._least_ms, self._most_ms) / 2000

    def _forward(self, source: socket.socket, sink: socket.socket, port: int) -> None:
        in_flight: SimpleQueue[tuple[float, bytes] | None] = SimpleQueue()

        def deliver() -> None:
            with suppress(OSError):
                sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                for due, data in iter(in_flight.get, None):
                    time.sleep(max(0, due - time.monotonic()))
                    sink.sendall(data)
                sink.shutdown(socket.SHUT_WR)

        delivering = start(deliver)
        with suppress(OSError):
            while data := source.recv(1 << 18):
                due = time.monotonic() + self._one_way_seconds(port)
                in_flight.put((due, self.redirect(data) if lists_servers(data) else data))
        in_flight.put(None)
        delivering.join()


def lists_servers(data: bytes) -> bool:
    """Whether this is a route, or the line of tests/rocketmq/stock/src/v5/Clusters.java."""
    return b'"brokerAddrs"' in data or bool(re.fullmatch(rb"[\d.:]+\n", data))


if __name__ == "__main__":
    print(Proxy(*map(float, sys.argv[2:])).redirect(sys.argv[1].encode()).decode(), flush=True)
    sys.stdin.read()
