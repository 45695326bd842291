"""Schedules a nightly job, counts the jobs, and backs up the store."""

import cairnlog

with cairnlog.Store.open("data", preset="jobs") as store:
    store.every("0 3 * * * Europe/Berlin", "mails", "reports@example.com", key="nightly")

    jobs = store.backlog("senders", "mails")
    print(f"{jobs.ready} ready, {jobs.running} running, {jobs.scheduled} scheduled")

cairnlog.backup("data", "backup")  # also while programs use the store
