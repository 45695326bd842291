"""Appends a job, and waits until it is on disk."""

import cairnlog

with cairnlog.Store.open("data", preset="jobs") as store:
    store.append("mails", "ada@example.com")  # now it survives a crash of this program
    store.flush()  # now it survives a power failure
