from django.db import transaction
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render

from .models import Order
from .tasks import write_invoice


def orders(request: HttpRequest) -> HttpResponse:
    if request.method != "POST":
        return render(request, "orders.html", {"orders": Order.objects.order_by("-id")[:20]})
    # The order and its task commit together.
    with transaction.atomic():
        order = Order.objects.create(item=request.POST.get("item", ""))
        write_invoice.enqueue(order.id)
    return redirect("/")
