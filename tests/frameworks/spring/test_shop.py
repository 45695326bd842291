"""The example application loses no job after a kill, a shutdown, a full disk or a stopped leader.

SPDX-License-Identifier: Apache-2.0
"""

import json
import shutil
import signal
from collections import Counter
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from shop_process import MAX_SECONDS, Deployment, Shop, wait_until

pytestmark = pytest.mark.needs_linux("namespaces")
THREADS = 8
AFTER_SIGTERM = 128 + signal.SIGTERM


@pytest.fixture
def deployment(tmp_path: Path) -> Iterator[Deployment]:
    with Deployment(tmp_path) as started:
        yield started


def mail(number: int) -> str:
    return f"ada@example.com: thank you for order {number}"


@pytest.mark.parametrize("boot", [pytest.param(3, marks=pytest.mark.part("spring.boot-3")), 4])
def test_a_kill_and_a_shutdown_during_jobs_lose_nothing(deployment: Deployment, boot: int) -> None:
    service = deployment.service
    service.answers.clear()
    shop = Shop(deployment, boot)
    assert [shop.order(number) for number in range(20)] == [200] * 20
    assert shop.order(7) == 500, "the number is taken, so the transaction rolls back"
    wait_until(lambda: len(service.mails) == THREADS)
    killed = list(service.mails)
    shop.process.kill()
    shop.process.wait()

    shop = Shop(deployment, boot, f"cairnlog.health-timeout={MAX_SECONDS}s")
    wait_until(lambda: len(service.mails) == 2 * THREADS)
    assert shop.actuator("health")["components"]["cairnlog"]["status"] == "UP"
    with closing(shop.connect()) as slow:
        # The server waits for the body of this request, and listeners must work until it has ended.
        body = json.dumps({"number": 20, "email": "ada@example.com"}).encode()
        headers = {"Content-Type": "application/json", "Content-Length": str(len(body))}
        slow.request("POST", "/orders", headers={**headers, "Expect": "100-continue"})
        assert slow.sock.recv(1024).startswith(b"HTTP/1.1 100")
        # Tomcat sends that answer before it counts the request, which is the only POST so far.
        wait_until(lambda: "POST" in shop.methods_of_begun_requests())
        shop.process.terminate()
        shop.await_log("Commencing graceful shutdown")
        deployment.tool("append", "-t", "notices", text="late").check_returncode()
        wait_until(lambda: "late" in service.mails)
        slow.send(body)
        assert slow.getresponse().status == 200
    shop.await_log("the listeners take no more jobs")
    wait_until(lambda: not deployment.column("SELECT seq FROM cairnlog_outbox"))
    service.answers.set()
    assert shop.process.wait(MAX_SECONDS) == AFTER_SIGTERM

    # The running jobs have written to the database, and are acknowledged. All others are ready.
    finished = [mail(number) for number in deployment.orders("confirmed")]
    assert len(finished) == THREADS
    assert Counter(service.mails) == Counter([*killed, *finished, "late"])
    left = deployment.tool("consume", "-g", "mails", "-t", "mails").stdout.splitlines()
    waiting = sorted(json.loads(line)["order"] for line in left)
    assert waiting == sorted(deployment.orders("NOT confirmed"))
    assert deployment.orders() == set(range(21))


def test_on_a_full_disk_jobs_wait_in_the_outbox_and_a_worker_starts(deployment: Deployment) -> None:
    disk = deployment.use_small_disk()
    deployment.serve(segment_size_bytes="256K", max_message_size_bytes="16K")
    deployment.tool("append", "-t", "reports", text="{}").check_returncode()
    (disk / "other").write_bytes(bytes(shutil.disk_usage(disk).free - 1_500_000))
    wait_until(lambda: deployment.tool("append", "-t", "unread", text="-").returncode != 0)

    without = Shop(
        deployment, 4, "cairnlog.listener.enabled=false", "cairnlog.outbox.enabled=false"
    )
    assert without.order(1) == 500
    without.await_log("the transaction has committed, but 1 of its jobs were not appended")
    without.process.kill()

    web = Shop(deployment, 4, "cairnlog.listener.enabled=false")
    assert web.order(2) == 200
    worker = Shop(deployment, 4, "spring.main.web-application-type=none")
    worker.await_log("the recurring jobs cannot be updated now")
    # The successor of a job can use the reserve.
    wait_until(lambda: deployment.service.mails == ["sales: 2 orders"])
    rows = "metrics/cairnlog.outbox.rows?tag=state:waiting"
    wait_until(lambda: web.actuator(rows)["measurements"][0]["value"] == 1)

    (disk / "other").unlink()
    wait_until(lambda: deployment.orders("confirmed") == {2})
    wait_until(lambda: "spring:shop" in deployment.tool("jobs", "--series").stdout)
    worker.process.terminate()
    assert worker.process.wait(MAX_SECONDS) == AFTER_SIGTERM


def test_a_stopped_leader_blocks_neither_health_nor_orders_nor_the_shutdown(
    deployment: Deployment,
) -> None:
    leader = deployment.serve()
    limits = ("cairnlog.health-timeout=1s", "spring.lifecycle.timeout-per-shutdown-phase=3s")
    shop = Shop(deployment, 4, *limits)

    def health() -> str:
        return json.dumps(shop.actuator("health")["components"]["cairnlog"])

    leader.send_signal(signal.SIGSTOP)
    wait_until(lambda: "has not answered for 1000 ms" in health())
    assert "DOWN" in health()
    assert shop.actuator("metrics/cairnlog.jobs")["measurements"][0]["value"] == "NaN"
    assert shop.order(1) == 200
    leader.send_signal(signal.SIGCONT)
    wait_until(lambda: deployment.orders("confirmed") == {1} and '"UP"' in health())

    leader.send_signal(signal.SIGSTOP)
    assert shop.order(2) == 200
    shop.process.terminate()
    assert shop.process.wait(MAX_SECONDS) == AFTER_SIGTERM
    leader.send_signal(signal.SIGCONT)
    Shop(deployment, 4)
    wait_until(lambda: deployment.orders("confirmed") == {1, 2})
    assert deployment.service.mails.count(mail(2)) == 1
