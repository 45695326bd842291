"""Kills both processes of ffi/examples/device_buffer.c at random moments.

    kill_device_buffer.py PROGRAM DIRECTORY KILLS

The buffer must stay within 64 MB, also while no forwarder runs, and the receiver must get each
acknowledged reading in order. DIRECTORY must not exist. After a failure it stays.

SPDX-License-Identifier: Apache-2.0
"""

import contextlib
import os
import random
import shutil
import subprocess
import sys
import time
from pathlib import Path
from subprocess import DEVNULL, PIPE

MAX_BYTES = 64_000_000
FILLER = b"x" * 60_000
# Together with the first filling, these are more than the buffer can hold.
READINGS_WITH_KILLS = 1000


class Device:
    def __init__(self, program, directory):
        self.command = [program, directory]
        self.directory = directory
        self.acknowledged = 0
        # The readings by their offsets, in the order of their arrival.
        self.received = {}
        self.start_writer()
        self.store(1)
        self.start_forwarder()

    def start_writer(self):
        # Its complaints about a full buffer come between its answers.
        self.writer = subprocess.Popen(
            [*self.command, "store"], stdin=PIPE, stdout=PIPE, stderr=subprocess.STDOUT
        )

    def start_forwarder(self):
        self.forwarder = subprocess.Popen([*self.command, "forward"], stdin=DEVNULL, stdout=PIPE)

    def send(self):
        self.writer.stdin.write(b"%d %s\n" % (self.acknowledged, FILLER))
        self.writer.stdin.flush()

    def store(self, count):
        """Returns the complaint of a full buffer, if there is one. That reading stays pending."""
        for _ in range(count):
            self.send()
            if (answer := self.writer.stdout.readline()) != b"ok\n":
                return answer
            self.acknowledged += 1
        return None

    def receive(self, line):
        offset, number, filler = line.split()
        assert filler == FILLER
        assert self.received.setdefault(int(offset), int(number)) == int(number)

    def receive_all(self):
        while self.acknowledged - 1 not in self.received.values():
            self.receive(self.forwarder.stdout.readline())

    def kill_forwarder(self):
        """The whole lines that it has written count as sent."""
        *lines, _ = kill(self.forwarder).split(b"\n")
        for line in lines:
            self.receive(line)

    def check_size(self):
        used = 0
        for path in self.directory.rglob("*"):
            with contextlib.suppress(FileNotFoundError):
                used += path.stat().st_blocks * 512
        assert used <= MAX_BYTES, used


def kill(process):
    """Returns its unread output."""
    assert process.poll() is None
    process.kill()
    with process:
        return process.stdout.read()


def main():
    program, directory, kills = sys.argv[1], Path(sys.argv[2]), int(sys.argv[3])
    chance = random.Random(os.environ.get("CAIRNLOG_SEED", "1"))
    device = Device(program, directory)
    device.receive_all()
    device.kill_forwarder()
    complaint = device.store(2 * MAX_BYTES // len(FILLER))
    assert b"follower uplink" in complaint, complaint
    device.check_size()

    device.start_forwarder()
    device.receive_all()
    while (answer := device.writer.stdout.readline()) != b"ok\n":
        assert b"follower uplink" in answer, answer
    device.acknowledged += 1

    for _ in range(kills):
        assert device.store(1 + READINGS_WITH_KILLS // kills) is None
        device.send()
        time.sleep(chance.uniform(0, 0.002))
        kill(device.writer)
        if chance.random() < 0.5:
            device.receive(device.forwarder.stdout.readline())
            device.kill_forwarder()
            device.start_forwarder()
        device.receive_all()
        device.check_size()
        device.start_writer()
    assert device.store(1) is None
    device.receive_all()
    kill(device.writer)
    device.kill_forwarder()

    # A reading whose answer a kill has prevented is stored again.
    numbers = list(dict.fromkeys(device.received.values()))
    assert numbers == list(range(device.acknowledged))
    print(f"{kills} kills, {device.acknowledged} readings")
    shutil.rmtree(directory)


if __name__ == "__main__":
    main()
