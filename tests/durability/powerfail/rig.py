"""Runs one scenario on a new file system. run.py starts it in a mount namespace of its own.

    python3 -m durability.powerfail.rig RUN ROUND CUTS DIRECTORY

In a *life*, the disk is mounted, and the load opens the store several times while the disk records.
Afterwards the rig builds the disk as it would be at some cuts in that life, and checks the store on
each. The next life begins at one of these cuts, so recovery is cut, too.

SPDX-License-Identifier: Apache-2.0
"""

import json
import math
import sys
from pathlib import Path
from random import Random

from durability.powerfail.counts import Counts, Outcome
from durability.powerfail.cuts import Cut, choose_cut, choose_epochs
from durability.powerfail.disk import Epoch
from durability.powerfail.machine import CannotMount, Machine
from durability.powerfail.program import Fault, LostMessage, Program
from durability.powerfail.scenarios import RUNS
from harness.build_outputs import CHECKOUT
from harness.seeds import seed

COUNTS_FILE = "counts.json"
_IMAGES = CHECKOUT / "target" / "powerfail"
_OPENINGS_IN_A_LIFE = 3
_MIN_LIVES = 3
_MAX_CUTS_IN_A_LIFE = 25


class Rig:
    def __init__(self, name: str, round_number: int, directory: Path) -> None:
        file_system, self._scenario = RUNS[name]
        self.counts = Counts()
        self._name = name
        self._random = Random(f"{seed()} {name} {round_number}")
        self._machine = Machine(file_system, directory, same_boot=self._scenario.same_boot)
        self._disk = self._machine.disk
        self._program = Program(self._scenario, directory, self._machine.marks_path)
        self._life = 0
        self._has_saved_disk = False

    def run(self, cuts: int) -> None:
        cuts_in_a_life = min(math.ceil(cuts / _MIN_LIVES), _MAX_CUTS_IN_A_LIFE)
        while self.counts.total() < cuts and not self._has_failed_as_it_must():
            self._life += 1
            try:
                epochs = self._record_life()
            except Fault as fault:
                self.counts[Outcome.LOAD_FAILED] += 1
                self._report("the load", fault)
                return
            last_cuts = self._check_cuts(epochs, min(cuts_in_a_life, cuts - self.counts.total()))
            if next_start := last_cuts.get(Outcome.REPAIRED) or last_cuts.get(Outcome.RIGHT):
                self._move_to(epochs, next_start)

    def _has_failed_as_it_must(self) -> bool:
        return self._scenario.without_flush and self.counts[Outcome.LOST] > 0

    def _record_life(self) -> list[Epoch]:
        """Runs the load. Returns what the disk has recorded, and leaves the disk as it was."""
        with (
            self._disk.temporary_changes(),
            self._disk.recording() as epochs,
            self._machine.started() as mount_point,
        ):
            for _ in range(_OPENINGS_IN_A_LIFE):
                self._program.write(mount_point, self._random.getrandbits(60))
        return epochs

    def _check_cuts(self, epochs: list[Epoch], count: int) -> dict[Outcome, Cut]:
        """Checks and counts random cuts in a life. Returns the last cut of each outcome."""
        chosen = choose_epochs(epochs, count, self._random)
        last_cuts = {}
        with self._disk.temporary_changes():
            for number, epoch in enumerate(epochs):
                if number in chosen:
                    cut = choose_cut(epochs, number, self._random)
                    with self._disk.temporary_changes():
                        self._apply(cut)
                        outcome = self._check_store(cut.description)
                    self.counts[outcome] += 1
                    last_cuts[outcome] = cut
                self._disk.write_all(epoch.writes)
        return last_cuts

    def _check_store(self, place: str) -> Outcome:
        try:
            with self._disk.temporary_changes(), self._machine.started() as mount_point:
                is_repaired = self._program.check(mount_point)
        except CannotMount as error:
            self._report(place, error)
            return Outcome.NOT_MOUNTED
        except Fault as fault:
            is_loss = isinstance(fault, LostMessage)
            if not (is_loss and self._scenario.without_flush):
                self._report(place, fault)
                self._save_first_disk()
            return Outcome.LOST if is_loss else Outcome.FAULT
        return Outcome.REPAIRED if is_repaired else Outcome.RIGHT

    def _apply(self, cut: Cut) -> None:
        self._disk.write_all(cut.stored)
        self._disk.marks = cut.marks

    def _move_to(self, epochs: list[Epoch], cut: Cut) -> None:
        for epoch in epochs[: cut.epoch]:
            self._disk.write_all(epoch.writes)
        self._apply(cut)
        self._disk.forget_overwritten()

    def _report(self, place: str, error: Exception) -> None:
        print(f"{self._name}: life {self._life}, {place}: {error}", flush=True)

    def _save_first_disk(self) -> None:
        """Saves the disk as it was before the check, because a seed does not repeat the timing."""
        if self._has_saved_disk:
            return
        self._has_saved_disk = True
        _IMAGES.mkdir(parents=True, exist_ok=True)
        image = _IMAGES / f"{self._name}.image"
        self._disk.save(image)
        image.with_suffix(".marks").write_bytes(self._disk.marks)
        print(f"{self._name}: the disk of this cut is in {image}", flush=True)


def main(name: str, round_number: int, cuts: int, directory: Path) -> None:
    rig = Rig(name, round_number, directory)
    rig.run(cuts)
    (directory / COUNTS_FILE).write_text(json.dumps(rig.counts))


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]), int(sys.argv[3]), Path(sys.argv[4]))
