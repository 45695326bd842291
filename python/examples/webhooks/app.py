"""Sends the events of many customers to their webhooks, at most two of a customer at once.

uvicorn app:api
python -m cairnlog worker app:tasks
"""

import json
import os
from dataclasses import asdict, dataclass
from urllib.parse import quote
from urllib.request import Request, urlopen

from fastapi import FastAPI, HTTPException

import cairnlog

RECEIVERS = os.environ.get("WEBHOOK_RECEIVERS", "http://localhost:9000")
tasks = cairnlog.Tasks("data")
api = FastAPI()


@dataclass
class Event:
    """What a customer is told."""

    id: int


def post(customer: str, event: Event) -> int:
    """Returns the HTTP status. Raises an exception if that is an error."""
    body = json.dumps(asdict(event)).encode()
    request = Request(f"{RECEIVERS}/{quote(customer)}", body, {"Content-Type": "application/json"})
    with urlopen(request, timeout=60) as response:
        return int(response.status)


@tasks.task(retry_delays=["30s", "5m"], key=lambda customer, _: customer, key_max_in_flight=2)
def deliver(customer: str, event: Event) -> int:
    """If this raises an exception, the job is retried."""
    return post(customer, event)


@api.post("/customers/{customer}/events")
async def send(customer: str, event: Event) -> int:
    """Answers with the status that the customer has returned."""
    job = await deliver.aenqueue(customer, event)
    try:
        return await job.aresult(timeout="2m")
    except cairnlog.WaitTimeoutError:
        raise HTTPException(504, f"job {job.id} is not delivered yet") from None
