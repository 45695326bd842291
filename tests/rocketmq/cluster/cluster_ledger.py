"""Compares what the programs of load.py have said with docs/reference/cluster.md.

SPDX-License-Identifier: Apache-2.0
"""

import time
from collections import Counter, defaultdict

# A broker that is killed can repeat the work of so many seconds. Here, it saves its timer every 20
# seconds, and a busy one has repeated more than two such periods.
FORGOTTEN_SECONDS = 60
# After an outage, leases and connections need so long to recover.
RECOVERY_SECONDS = 20


class Ledger:
    def __init__(self, path):
        self._path, self._read = path, 0
        # For each word and job, the time and the details of each line.
        self._said = defaultdict(lambda: defaultdict(list))
        self._outages = []
        self._deleted_at = 0
        path.touch()

    def __getitem__(self, word):
        with self._path.open("rb") as file:
            file.seek(self._read)
            lines, end, _ = file.read().rpartition(b"\n")
        self._read += len(lines + end)
        for first, job, at, *details in map(str.split, lines.decode().splitlines()):
            self._said[first][job].append((float(at), *details))
        return self._said[word]

    def note_outage(self, begin):
        """A broker or a worker was away from `begin` until now, so jobs can run again."""
        self._outages.append((begin - FORGOTTEN_SECONDS, time.time() + RECOVERY_SECONDS))

    def note_deletion(self):
        self._deleted_at = time.time()

    def unfinished(self):
        def is_deleted(job):
            return job.startswith("scratch") and self["sent"][job][0][0] < self._deleted_at

        return [
            job for job in self["stored"].keys() - self["finished"].keys() if not is_deleted(job)
        ]

    def faults(self):
        yield from (f"{job} has failed: {lines}" for job, lines in self["failed"].items())
        yield from (
            f"{job} was refused, but ran" for job in self["refused"].keys() & self["began"].keys()
        )
        yield from self._wrong_ids()
        yield from self._wrong_order()
        for job, lines in self["finished"].items():
            if len(lines) > 1 and not self._met_an_outage(job):
                yield f"{job} was finished {len(lines)} times without an outage: {lines}"

    def _met_an_outage(self, job):
        first, last = self["began"][job][0][0], self["finished"][job][-2][0]
        if job.startswith("delayed"):
            first = self._sent_at(job)
        return any(begin <= last and first <= end for begin, end in self._outages)

    def _wrong_ids(self):
        """A run that was appended twice has two ids, too."""
        stored = self["stored"]
        for job, lines in self["began"].items():
            ids = {line[1] for line in lines}
            if not job.startswith("delayed"):
                ids.update(line[1] for line in stored.get(job, []))
            # The timer of a broker that is killed can deliver a job again, as a new one.
            is_excused = job.startswith("delayed") and self._is_in_outage(self._sent_at(job))
            if len(ids) > 1 and not is_excused:
                yield f"{job} has the ids {ids}"

    def _sent_at(self, job):
        """A delayed job is in the timer from this time on, however late the workers get to it."""
        return self["sent"][job][0][0]

    def _is_in_outage(self, at):
        return any(begin <= at <= end for begin, end in self._outages)

    def _wrong_order(self):
        queues, last, stored = defaultdict(set), {}, self["stored"]
        # A dict has the order of the first lines.
        for job in (job for job in self["began"] if job.startswith("ordered") and job in stored):
            _, producer, key, number = job.split("/")
            queues[key].add(stored[job][0][2])
            if int(number) < last.get((producer, key), 0):
                yield f"{job} began after a later job of its key"
            last[producer, key] = int(number)
        yield from (f"{key} had the queues {ids}" for key, ids in queues.items() if len(ids) > 1)

    def runs(self):
        return sum(job.startswith("run") for job in self["finished"])

    def summary(self):
        counts = Counter({word: len(self[word]) for word in ("stored", "refused", "unknown")})
        counts["repeated"] = sum(len(lines) - 1 for lines in self["finished"].values())
        return {**counts, "runs": self.runs()}
