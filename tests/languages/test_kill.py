"""Each language appends and flushes, is killed, recovers its store, and reads all messages back.

write.c describes the programs. `make crash` kills them at random moments, and in more modes.

SPDX-License-Identifier: Apache-2.0
"""

import signal
import subprocess
import sys
from pathlib import Path

import pytest

from harness.build_outputs import built, c_program, java_program
from harness.output import output_of

HERE = Path(__file__).parent
# The messages fill several log files, and no append times out on a slow machine.
OPTIONS = (
    "segment_size_bytes=65536",
    "sync_flush_timeout_ms=120000",
    "page_cache_busy_timeout_ms=120000",
)
BODIES = [f"message {number}".ljust(1000, ".") for number in range(150)]


def program(language: str, folder: Path) -> list[str]:
    if language == "python":
        return [sys.executable, str(HERE / "write.py")]
    if language == "rust":
        return [str(built("cairnlog-test-write"))]
    if language == "java":
        return java_program(HERE / "Write.java", folder)
    return c_program(HERE / "write.c", folder)


@pytest.mark.parametrize(
    "language",
    ["python", "rust", "c", pytest.param("java", marks=pytest.mark.part("languages.java"))],
)
def test_a_killed_writer_loses_no_message(language: str, tmp_path: Path) -> None:
    store = tmp_path / "store"
    command = [*program(language, tmp_path), str(store)]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([*command, "/dev/stdin", *OPTIONS], text=True, **pipes) as writer:
        try:
            assert [writer.stdout.readline() for _ in range(2)] == ["opening\n", "open\n"]
            for number, body in enumerate(BODIES):
                call = "flushed" if number % 10 == 4 else "append"
                fields = (number, call, 1, 1, "orders", 0, "", "", "", "", 0, 1, body)
                print(*fields, sep="\t", file=writer.stdin, flush=True)
                _, _, end, queue_offset, *_, durable = map(int, writer.stdout.readline().split())
                assert queue_offset == number
                assert call == "append" or durable >= end
        finally:
            writer.kill()
    assert writer.returncode == -signal.SIGKILL and (store / "abort").exists()

    assert output_of([*command, *OPTIONS], tmp_path).splitlines() == BODIES
    assert not (store / "abort").exists()
