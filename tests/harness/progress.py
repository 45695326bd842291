"""Shows the progress of a program, with the elapsed time.

SPDX-License-Identifier: Apache-2.0
"""

import shutil
import sys
import threading
import time


def clock(seconds: float) -> str:
    """Formats a time: 95 seconds are ``1:35``."""
    return f"{int(seconds) // 60}:{int(seconds) % 60:02}"


class Progress:
    """Prints lines with the elapsed time. On a terminal, the last line shows what is running.

    Into a pipe or a file, it prints what is running after `longest_silence_s` without a line.
    """

    def __init__(self, longest_silence_s: float = 120) -> None:
        self._longest_silence_s = longest_silence_s
        self._began = time.monotonic()
        self._last_line_at = self._began
        self._running = ""
        self._drawn = ""
        self._lock = threading.Lock()
        self._ended = threading.Event()
        self._terminal = sys.stdout.isatty()

    def __enter__(self) -> Progress:
        show = self._redraw_each_second if self._terminal else self._break_silences
        threading.Thread(target=show, daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()
        self.running("")

    def elapsed(self) -> float:
        """The seconds since the beginning."""
        return time.monotonic() - self._began

    def say(self, text: str) -> None:
        """Prints a line that stays on the terminal."""
        with self._lock:
            self._erase()
            print(f"{clock(self.elapsed()):>5}  {text}", flush=True)
            self._last_line_at = time.monotonic()
            self._draw()

    def running(self, text: str) -> None:
        """Sets the text of the last line."""
        with self._lock:
            self._running = text
            self._erase()
            self._draw()

    def _redraw_each_second(self) -> None:
        while not self._ended.wait(1):
            with self._lock:
                self._erase()
                self._draw()

    def _break_silences(self) -> None:
        while not self._ended.wait(min(1, self._longest_silence_s)):
            running = self._running
            if running and time.monotonic() - self._last_line_at >= self._longest_silence_s:
                self.say(f"{running} ...")

    def _erase(self) -> None:
        if self._drawn:
            print(f"\r{' ' * len(self._drawn)}\r", end="", flush=True)
            self._drawn = ""

    def _draw(self) -> None:
        if self._terminal and self._running:
            width = shutil.get_terminal_size().columns - 1
            self._drawn = f"{clock(self.elapsed()):>5}  {self._running} ..."[:width]
            print(self._drawn, end="", flush=True)
