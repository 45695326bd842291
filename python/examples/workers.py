"""A job queue. A real worker runs until its program is stopped; this one stops after one job."""

import sys
from typing import Any

import cairnlog


def send(mail: Any) -> None:
    print("sent:", mail)
    sys.exit()


store = cairnlog.Store.open("data", preset="jobs")
store.append("mails", {"order": 42})

for job in store.consumer("senders", "mails"):  # in any number of processes
    with job:
        send(job.message.json())

# Output:
# sent: {'order': 42}
