"""A broker and a result backend for Celery. Importing this module registers their URL::

    import cairnlog.celery
    from celery import Celery

    url = "cairnlog:///var/lib/shop/tasks"
    app = Celery("shop", broker=url, backend=url)

docs/celery.md has the options and limits.
"""

from celery.app.backends import BACKEND_ALIASES
from kombu.transport import TRANSPORT_ALIASES

from ._backend import Backend
from ._transport import Transport

__all__ = ["Backend", "Transport"]

TRANSPORT_ALIASES["cairnlog"] = f"{__name__}:Transport"
BACKEND_ALIASES["cairnlog"] = f"{__name__}:Backend"
