"""Other processes that open a test's store, and run the code that the test sends them."""

import json
import os
import select
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

PROGRAM = """
import json, os, signal, sys, threading, warnings
import cairnlog
warnings.simplefilter("ignore", DeprecationWarning)
path, SHARED, LONG = json.loads(sys.argv[1])
for line in sys.stdin:
    code = json.loads(line)
    try:
        compiled = compile(code, "<test>", "eval")
    except SyntaxError:
        compiled = compile(code, "<test>", "exec")
    try:
        answer = eval(compiled)
    except (cairnlog.Error, KeyboardInterrupt) as error:
        answer = f"{type(error).__name__}: {error}"
    print(json.dumps(answer, default=repr), flush=True)
"""


class Process:
    """An interpreter with the variables `path`, `SHARED` (the options) and `LONG`."""

    def __init__(self, path: Path, options: dict[str, Any], limit: float) -> None:
        command = [sys.executable, "-c", PROGRAM, json.dumps([str(path), options, limit])]
        pipe = subprocess.PIPE
        self.popen = subprocess.Popen(command, stdin=pipe, stdout=pipe, bufsize=0)
        assert self.popen.stdin is not None
        assert self.popen.stdout is not None
        self._input, self._output, self._limit = self.popen.stdin, self.popen.stdout, limit

    def begin(self, code: str) -> None:
        self._input.write(json.dumps(code).encode() + b"\n")

    def has_answer(self, timeout: float) -> bool:
        return bool(select.select([self._output], [], [], timeout)[0])

    def answer(self) -> Any:
        """The value of an expression, None for statements, or class and text of an error."""
        assert self.has_answer(self._limit)
        return json.loads(self._output.readline())

    def ask(self, code: str) -> Any:
        self.begin(code)
        return self.answer()

    def run(self, code: str) -> None:
        """Runs code that must succeed."""
        assert self.ask(f"{code}\npass") is None

    def open(self, **options: Any) -> Process:
        """Opens the shared store as `store`."""
        self.run(f"store = cairnlog.Store.open(path, **SHARED | {options!r})")
        return self

    def stop(self) -> None:
        self.popen.send_signal(signal.SIGSTOP)
        os.waitpid(self.popen.pid, os.WUNTRACED)

    def resume(self) -> None:
        self.popen.send_signal(signal.SIGCONT)

    def kill(self) -> None:
        """Kills the process, but not its children."""
        self.popen.kill()
        self.popen.wait()

    def exit(self) -> int:
        """Lets the program end in the normal way, and returns its status."""
        self._input.close()
        return self.popen.wait(self._limit)

    def remove(self) -> None:
        """Kills the process if it still runs. Its children see the end of their input."""
        self.kill()
        self._input.close()
        self._output.close()


Start = Callable[..., Process]
