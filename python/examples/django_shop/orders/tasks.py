from django.conf import settings
from django.tasks import task

from .models import Order


@task
def write_invoice(order_id: int) -> str:
    """A second attempt writes the same file again, so the task is idempotent."""
    order = Order.objects.get(id=order_id)
    settings.INVOICES.mkdir(exist_ok=True)
    invoice = settings.INVOICES / f"{order.id}.txt"
    invoice.write_text(f"1 x {order.item}\n")
    order.is_invoiced = True
    order.save(update_fields=["is_invoiced"])
    return str(invoice.name)
