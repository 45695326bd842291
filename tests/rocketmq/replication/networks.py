"""Two machines with a cable between them. Each is a network of its own on this one.

SPDX-License-Identifier: Apache-2.0
"""

import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from harness import loopback

Network = list[str]
"""The beginning of a command that runs a program there."""


@contextmanager
def two_machines() -> Iterator[list[Network]]:
    """Yields the networks of the machines 10.0.0.1 and 10.0.0.2.

    Raises OSError or CalledProcessError if the system does not allow this.
    """
    with ExitStack() as holders:
        networks, processes = [], []
        for _ in range(2):
            # The network exists as long as a process is in it. The answer says that it is there.
            command = [sys.executable, loopback.__file__, "cat"]
            pipe = subprocess.PIPE
            holder = subprocess.Popen(command, stdin=pipe, stdout=pipe, bufsize=0)
            holders.callback(holder.communicate)
            assert holder.stdin is not None and holder.stdout is not None
            holder.stdin.write(b"\n")
            holder.stdout.read(1)
            networks.append(["nsenter", f"--net=/proc/{holder.pid}/ns/net"])
            processes.append(str(holder.pid))
        one, other = networks
        run(one, "link", "add", "cable", "type", "veth", "peer", "cable", "netns", processes[1])
        for network, address in ((one, "10.0.0.1/24"), (other, "10.0.0.2/24")):
            run(network, "address", "add", address, "dev", "cable")
            run(network, "link", "set", "cable", "up")
        yield networks


def run(network: Network, *words: str) -> None:
    """Runs the program ``ip`` in a network."""
    subprocess.run([*network, "ip", *words], check=True, capture_output=True, text=True)


def why_no_machines() -> str | None:
    """Returns why there can be no such machines here, or None if there can."""
    try:
        with two_machines():
            return None
    except OSError as error:
        return str(error)
    except subprocess.CalledProcessError as error:
        return str(error.stderr).strip()
