"""Tasks, Django and Celery open their stores alike, and their enqueues are durable."""

import contextlib
import subprocess

import pytest

import cairnlog
from real_workers import MAX_SECONDS, Processes

# Only an enqueue starts a sync.
QUIET = {"flush_interval_ms": "1h", "page_cache_busy_timeout_ms": "10min"}
# Each defines `ways`: functions that enqueue a task, or return a coroutine that does.
SENDERS = {
    "tasks": """
tasks = cairnlog.Tasks("data", **options)
@tasks.task
def add(): pass
ways = [add.enqueue, add.using(delay="1h").enqueue, add.using(unique_key="1").enqueue, add.aenqueue]
""",
    "open store": """
tasks = cairnlog.Tasks(cairnlog.Store.open("data", preset="jobs", **options))
@tasks.task
def add(): pass
ways = [add.enqueue, add.aenqueue]
""",
    "django": """
import django, django.conf
backend = {"BACKEND": "cairnlog.django.TaskBackend", "OPTIONS": {"path": "data", "store": options}}
django.conf.settings.configure(TASKS={"default": backend})
django.setup()
from django.tasks import task
@task
def add(): pass
later = datetime.datetime.now(datetime.UTC) + datetime.timedelta(hours=1)
def schedule():
    backend = add.get_backend()
    backend.options["recurring"] = {"daily": {"task": "__main__.add", "schedule": "0 3 * * *"}}
    backend.schedule_recurring()
ways = [add.enqueue, add.using(run_after=later).enqueue, schedule, add.aenqueue]
""",
    "celery": """
import cairnlog.celery, celery, urllib.parse
app = celery.Celery(broker="cairnlog://./data?" + urllib.parse.urlencode(options))
@app.task
def add(): pass
ways = [add.delay, lambda: add.apply_async(countdown=3600), celery.group(add.s(), add.s()).delay]
""",
}
CHECK = """
ways[0]()
store = cairnlog.Store.open("data")
for way in ways:
    before = store.max_offset
    if asyncio.iscoroutine(returned := way()):
        asyncio.run(returned)
    positions = store.positions()
    assert positions.max_offset > before
    print(positions.durable_offset == positions.max_offset)
"""
GEVENT = "import gevent.monkey; gevent.monkey.patch_all()\n"
# A wait that blocks the thread never ends, because then nothing lets the leader continue.
BESIDE_STOPPED_LEADER = """
from cairnlog._durable import make_durable, sync_awaited
store = cairnlog.Store.open("data")
store.append("jobs", "1")
os.kill(options["leader"], signal.SIGSTOP)
resume = lambda: os.kill(options["leader"], signal.SIGCONT)

async def in_asyncio():
    async with sync_awaited():
        await asyncio.to_thread(make_durable, store)
        asyncio.get_running_loop().call_later(0.1, resume)

if "gevent" in sys.modules:
    gevent.spawn_later(0.1, resume)
    make_durable(store)
else:
    asyncio.run(in_asyncio())
print(store.positions().durable_offset == store.max_offset)
"""


@pytest.fixture
def processes(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with contextlib.closing(Processes()) as processes:
        yield processes


def run(processes, code, options, first=""):
    """Returns the words that a program prints, and its errors."""
    imports = "import asyncio, datetime, os, signal, sys, cairnlog"
    program = f"{first}{imports}\noptions = {options!r}\n{code}"
    process = processes.start("-c", program, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    output, errors = process.communicate(timeout=MAX_SECONDS)
    return set(output.split()), errors


def start_leader(processes):
    program = f"store = cairnlog.Store.open('data', preset='jobs', **{QUIET!r})"
    words = "-uc", f"import cairnlog, signal; {program}; print(); signal.pause()"
    leader = processes.start(*words, stdout=subprocess.PIPE)
    leader.stdout.readline()
    return leader


@pytest.mark.parametrize("sender", SENDERS)
@pytest.mark.parametrize("how", ["leader", "client", "gevent"])
def test_an_enqueue_is_durable_when_it_returns(processes, sender, how):
    if how == "client":
        start_leader(processes)
    first = GEVENT if how == "gevent" else ""
    assert run(processes, SENDERS[sender] + CHECK, QUIET, first) == ({"True"}, "")


@pytest.mark.parametrize(
    ("sender", "name"), [*((one, "flush_mode") for one in SENDERS), ("tasks", "flushDiskType")]
)
def test_an_enqueue_does_not_sync_if_the_program_names_async(processes, sender, name):
    assert run(processes, SENDERS[sender] + CHECK, QUIET | {name: "async"}) == ({"False"}, "")


@pytest.mark.parametrize("first", ["", GEVENT], ids=["asyncio", "gevent"])
def test_an_event_loop_runs_during_the_sync(processes, first):
    options = {"leader": start_leader(processes).pid}
    assert run(processes, BESIDE_STOPPED_LEADER, options, first)[0] == {"True"}


@pytest.mark.parametrize("sender", ["tasks", "django", "celery"])
def test_a_log_with_messages_gets_the_preset_only_by_name(processes, sender):
    with cairnlog.Store.open("data", segment_size_bytes="16M") as store:
        store.append("events", "1")
    code = SENDERS[sender] + "ways[0]()"
    assert "which deletes each message" in run(processes, code, {})[1]
    assert run(processes, code, {"preset": "jobs"}) == (set(), "")
