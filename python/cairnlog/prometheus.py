"""Exports the metrics of stores with the package ``prometheus_client``.

``prometheus_client.REGISTRY.register(StoreCollector(store, "orders"))`` is all that it takes.
"""

import inspect
from collections.abc import Iterable

lazy from prometheus_client import Metric
lazy from prometheus_client.parser import text_string_to_metric_families

from ._log import logger
from ._native import Store, StoreReader
from .errors import ClosedError, Error, InvalidArgumentError
from .outbox import Outbox

__all__ = ["StoreCollector"]


class StoreCollector:
    """A collector for a registry of ``prometheus_client``.

    ``name`` is the label ``store`` of all metrics. A closed store has none, and neither has a
    reader whose store no process has open. A registry can have the collectors of several stores.

    The gauges ``cairnlog_jobs``, ``cairnlog_oldest_ready_job_seconds`` and ``cairnlog_paused`` have
    the :meth:`~cairnlog.Store.backlog` of each group in each topic. With an ``outbox``,
    ``cairnlog_outbox_rows`` and ``cairnlog_outbox_oldest_row_seconds`` have its metrics.
    """

    def __init__(self, store: Store | StoreReader, name: str, outbox: Outbox | None = None) -> None:
        self._outbox = outbox
        self._store = store
        self._name = name

    def describe(self) -> Iterable[Metric]:
        """Names no metrics, so that several stores can be registered."""
        return []

    def collect(self) -> Iterable[Metric]:
        """Returns the present metrics.

        Prometheus allows each name only once, but a registry merges nothing. So the first collector
        of a registry returns the metrics of all its stores, and the others return none.
        """
        frame = inspect.currentframe()
        caller = frame.f_back if frame else None
        # A registry tells its collectors neither its identity, nor which others it has.
        registry = caller.f_locals.get("self") if caller else None
        del frame, caller
        registered = list(getattr(registry, "_collector_to_names", ()))
        collectors = [other for other in registered if isinstance(other, StoreCollector)]
        if self not in collectors:
            return self._families()
        if self is not collectors[0]:
            return []
        merged: dict[str, Metric] = {}
        for collector in collectors:
            for family in collector._families():
                if merged.setdefault(family.name, family) is not family:
                    merged[family.name].samples.extend(family.samples)
        return merged.values()

    def _families(self) -> Iterable[Metric]:
        metrics = None if self._store.closed else self._store.metrics()
        text = metrics.to_prometheus(self._name) + self._backlogs() if metrics else ""
        return text_string_to_metric_families(text + self._outbox_rows())

    def _outbox_rows(self) -> str:
        try:
            return self._outbox.metrics().to_prometheus(self._name) if self._outbox else ""
        except Exception:
            logger.exception("cannot count the rows of the outbox of store %s", self._name)
            return ""

    def _backlogs(self) -> str:
        try:
            return self._store._backlogs_to_prometheus(self._name)
        except ClosedError, InvalidArgumentError:
            # The store was closed meanwhile, or has no queues.
            return ""
        except Error:
            # The other metrics matter most when a store fails.
            logger.exception("cannot count the jobs of store %s", self._name)
            return ""
