"""Three ways to test tasks. None of them reaches the real store."""

# Django's runner uses the assertions of unittest.
# ruff: noqa: PT009

from pathlib import Path
from tempfile import TemporaryDirectory

from django.core.management import call_command
from django.db import transaction
from django.test import TestCase, TransactionTestCase, override_settings

from .models import Order
from .tasks import write_invoice


@override_settings(TASKS={"default": {"BACKEND": "cairnlog.django.DummyBackend"}})
class ViewTests(TestCase):
    """Tasks are only collected."""

    def test_an_order_enqueues_its_invoice(self) -> None:
        page = self.client.post("/", {"item": "pear"}, follow=True)
        self.assertContains(page, "pear: waits for its invoice")
        (result,) = write_invoice.get_backend().results
        self.assertEqual(result.args, [Order.objects.get().id])


@override_settings(TASKS={"default": {"BACKEND": "cairnlog.django.ImmediateBackend"}})
class InvoiceTests(TestCase):
    """Tasks run at once."""

    def setUp(self) -> None:
        self.invoices = Path(self.enterContext(TemporaryDirectory()))
        self.enterContext(self.settings(INVOICES=self.invoices))

    def test_a_second_attempt_writes_no_second_invoice(self) -> None:
        order = Order.objects.create(item="plum")
        write_invoice.enqueue(order.id)
        write_invoice.enqueue(order.id)
        self.assertEqual([file.read_text() for file in self.invoices.iterdir()], ["1 x plum\n"])

    def test_the_invoice_of_an_unknown_order_fails(self) -> None:
        result = write_invoice.enqueue(404)
        self.assertEqual(result.status, "FAILED")
        self.assertIn("Order matching query does not exist", result.errors[0].traceback)


class WorkerTests(TransactionTestCase):
    """Tasks go to a temporary store at their commit. A `TestCase` would never commit."""

    def setUp(self) -> None:
        self.enterContext(self.settings(INVOICES=Path(self.enterContext(TemporaryDirectory()))))

    def test_a_worker_writes_the_invoice_of_an_order(self) -> None:
        self.client.post("/", {"item": "apple"})
        self.assertContains(self.client.get("/"), "apple: waits for its invoice")
        call_command("cairnlog_worker", "--burst", verbosity=0)
        self.assertContains(self.client.get("/"), "apple: invoiced")

    def test_a_rollback_takes_the_task_with_it(self) -> None:
        order = Order.objects.create(item="cherry")
        with transaction.atomic():
            write_invoice.enqueue(order.id)
            transaction.set_rollback(True)
        call_command("cairnlog_worker", "--burst", verbosity=0)
        self.assertContains(self.client.get("/"), "cherry: waits for its invoice")
