"""Programs in which gevent turns threads into greenlets, such as `gunicorn -k gevent`."""

from pathlib import Path

from conftest import LONG, run_program

# Importing the package before the patches must work, too.
PROGRAM = """
import sys
if sys.argv[2] == "late":
    import cairnlog
from gevent import monkey
monkey.patch_all()
import cairnlog, gevent, logging

logged = []
handler = logging.Handler(logging.INFO)
handler.emit = lambda record: logged.append(record.getMessage())
logging.basicConfig(level=logging.INFO, handlers=[handler])
native = monkey.get_original("threading", "get_ident")
threads = {{native()}}
got = []

def listen(delivery):
    threads.add(native())
    got.append(delivery.message.text())

{kind} charge(delivery):
    gevent.sleep(0)
    listen(delivery)

with cairnlog.Store.open(sys.argv[1], segment_size_bytes="1M") as store:
    store.append("orders", "1")
    # Without a timeout gevent finds nothing to wait for, and raises LoopExit.
    assert store.append_async("orders", "2").result({limit}).queue_offset == 1
    with store.subscribe("billing", "orders", charge, start_from="first"):
        # The greenlets of the program keep running while threads wait for the store.
        while len(got) < 2:
            gevent.sleep(0.01)
    appends = [gevent.spawn(store.append, "orders", "x") for _ in range(20)]
    assert sorted(one.get().queue_offset for one in appends) == list(range(2, 22))
    assert store.consumer_offset("billing", "orders", 0) == 2
assert sorted(got) == ["1", "2"] and len(threads) > 1
while not any("store closed" in line for line in logged):
    gevent.sleep(0.01)
"""


def test_a_store_works_with_greenlets(tmp_path: Path) -> None:
    for kind, imported in (("def", "early"), ("def", "late"), ("async def", "early")):
        program = PROGRAM.format(kind=kind, limit=LONG)
        ended = run_program(program, tmp_path / f"{kind} {imported}", imported)
        assert (ended.returncode, ended.stdout, ended.stderr) == (0, "", "")
