"""Works on jobs until SIGTERM or Ctrl-C, and retries failed ones with a backoff."""

import logging
import signal

import cairnlog


def send(address: str) -> None:
    if "@" not in address:
        raise ValueError(f"{address} is no address")
    print("sent to", address, flush=True)


with cairnlog.Store.open("data", preset="jobs") as store:
    backoff = ["30s", "5m", "1h"]
    worker = store.consumer("senders", "mails", retry_delays=backoff, max_reconsume_times=5)
    for stop in (signal.SIGTERM, signal.SIGINT):
        signal.signal(stop, lambda *_: worker.interrupt())  # ends the loop after the running job

    for job in worker:
        try:
            with job:  # acknowledges the job; after an exception, schedules a retry and re-raises
                send(job.message.text())
        except Exception:
            logging.exception("attempt %d failed", job.reconsume_times + 1)
