"""Decides about the attempts of jobs, counts jobs, and stops a worker with a signal."""

import select
import signal
import sys

import cairnlog

with cairnlog.Store.open(sys.argv[1], preset="jobs") as store:
    for address in ("ada@busy.example", "nobody"):
        placed = store.append("mails", address)
    worker = store.consumer("senders", "mails", group_rate="10/m", retry_jitter_per_cent=20)
    signal.signal(signal.SIGTERM, lambda *_: worker.interrupt())

    for job in worker:  # ends after SIGTERM, when the running job is finished
        with job:
            address = job.message.text()
            if "@" not in address:
                job.give_up("no address")
            elif address.endswith("@busy.example"):
                job.retry_later(delay=300)
        if address == "nobody":
            signal.raise_signal(signal.SIGTERM)

    print(store.backlog("senders", "mails"))
    print(store.job_state("senders", placed.offset_message_id))

    for dead in store.jobs("senders", "mails", state="dead"):
        print(dead.message.text(), "has failed:", dead.error)
        store.retry_dead_letter("senders", dead.id)

    jobs: list[cairnlog.Delivery] = []
    while not jobs:
        select.select([worker], [], [])
        jobs = worker.poll(timeout=0)
    print(jobs[0].message.text(), jobs[0].acknowledge())

# Output:
# Backlog(ready=0, running=0, scheduled=1, dead=1)
# dead
# nobody has failed: no address
# nobody True
