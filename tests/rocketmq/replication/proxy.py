"""A network between two processes, which can be slow or cut.

SPDX-License-Identifier: Apache-2.0
"""

import contextlib
import math
import queue
import socket
import threading
import time


class Proxy:
    """Forwards connections to a local port. Each byte arrives ``delay_s`` later, and at
    most ``bytes_per_s`` in a second."""

    def __init__(self, target: int, delay_s: float, bytes_per_s: float = math.inf) -> None:
        self._target, self.delay_s, self._bytes_per_s = target, delay_s, bytes_per_s
        self._open = threading.Event()
        self._open.set()
        self._pairs: list[socket.socket] = []
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self._listener.getsockname()[1]

    def __enter__(self) -> Proxy:
        threading.Thread(target=self._accept, daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._listener.close()
        self.restore()
        for one in self._pairs:
            one.close()

    def cut(self) -> None:
        """Lets nothing through from now on. The connections stay, as after a pulled cable."""
        self._open.clear()

    def restore(self) -> None:
        """Lets everything through again."""
        self._open.set()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                near, _ = self._listener.accept()
                try:
                    far = socket.create_connection(("127.0.0.1", self._target))
                except OSError:
                    near.close()
                    continue
                for one in (near, far):
                    one.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                self._pairs += [near, far]
                for source, sink in ((near, far), (far, near)):
                    passing: queue.Queue[tuple[float, bytes]] = queue.Queue()
                    for work, end in ((self._take, source), (self._give, sink)):
                        threading.Thread(target=work, args=(end, passing), daemon=True).start()

    def _take(self, source: socket.socket, passing: queue.Queue[tuple[float, bytes]]) -> None:
        data = b"-"
        while data:
            try:
                data = source.recv(1 << 16)
            except OSError:
                data = b""
            passing.put((time.monotonic() + self.delay_s, data))
            time.sleep(len(data) / self._bytes_per_s)

    def _give(self, sink: socket.socket, passing: queue.Queue[tuple[float, bytes]]) -> None:
        while True:
            due, data = passing.get()
            time.sleep(max(0.0, due - time.monotonic()))
            self._open.wait()
            try:
                if not data:
                    sink.shutdown(socket.SHUT_RDWR)
                    return
                sink.sendall(data)
            except OSError:
                return
