"""The child processes in which the workers of `Tasks` and of Django run attempts.

The worker keeps the delivery. So it can kill or replace a child, whatever the task does, and no
other task is affected. A child is a new interpreter, because a fork is unsafe beside threads.

Each child has a process group, which it shares with the programs that its tasks start, and with a
guard. The guard kills the group when the worker dies. A thread of the child could not do that
while a task holds the interpreter's lock.
"""
