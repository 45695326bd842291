"""Lets several processes share the jobs of a store."""

import multiprocessing

import cairnlog


def work(_worker: int) -> list[int]:
    """Returns the orders that this worker has done, when no job is left."""
    done = []
    with cairnlog.Store.open("data") as store:  # the store remembers its preset
        worker = store.consumer("senders", "mails", timeout=1)
        while (left := store.backlog("senders", "mails")).ready or left.running:
            for job in worker:  # ends after a second without a job
                with job:
                    done.append(job.message.json()["order"])
    return done


if __name__ == "__main__":
    with cairnlog.Store.open("data", preset="jobs") as store:
        store.append_many(cairnlog.Message("mails", {"order": order}) for order in range(10))
        with multiprocessing.get_context("spawn").Pool(2) as workers:
            print(sorted(order for done in workers.map(work, range(2)) for order in done))

# Output:
# [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]
