"""The pages in Django's admin. For a site of your own: ``site.register(Task, TaskAdmin)``."""

from collections.abc import Callable
from datetime import timedelta
from typing import Any

from django.apps import apps
from django.contrib import admin, messages
from django.core.exceptions import BadRequest, ImproperlyConfigured, PermissionDenied
from django.http import Http404, HttpResponse, HttpResponseRedirect
from django.tasks import task_backends
from django.template.loader import render_to_string
from django.urls import path
from django.views.decorators.http import require_http_methods

from ..errors import Error
from ._backend import TaskBackend
from ._refused import refused_page
from ._steering import STATES, Entry, Queue, queues_of
from .models import Task

__all__ = ["Task", "TaskAdmin"]

_Context = dict[str, Any]
_COUNTED = ("ready", "running", "scheduled", "dead")


class TaskAdmin(admin.ModelAdmin):
    """Shows queues and tasks. Each page takes the forms of its buttons at its own address.

    The permission ``cairnlog.view_task`` shows the pages, and ``cairnlog.change_task`` also allows
    their buttons. ``manage.py migrate`` creates both permissions, and no table. For an admin site
    of your own, call ``site.register(Task, TaskAdmin)`` with the classes of this module.
    """

    def get_urls(self) -> list[Any]:
        """Replaces the pages for rows. The index of the admin links to `changelist`."""
        return [
            path("", self._view("queues", _queues), name="cairnlog_task_changelist"),
            path("list/", self._view("tasks", _tasks), name="cairnlog_task_list"),
            path("show/", self._view("task", _task), name="cairnlog_task_show"),
        ]

    def has_add_permission(self, request: Any) -> bool:
        """Only the application enqueues tasks."""
        return False

    def _view(self, template: str, context_of: Callable[[Any], _Context]) -> Any:
        def view(request: Any) -> Any:
            can_change = self.has_change_permission(request)
            if request.method == "POST":
                if not can_change:
                    raise PermissionDenied
                self._change(request)
                return HttpResponseRedirect(request.get_full_path())
            if not self.has_view_or_change_permission(request):
                raise PermissionDenied
            context = {**self.admin_site.each_context(request), "can_change": can_change}
            request.current_app = self.admin_site.name
            try:
                page, context = template, context | context_of(request.GET)
            except ValueError as error:
                raise BadRequest(error) from error
            except (Error, ImproperlyConfigured) as error:
                page, context = "base", context | {"title": "Tasks", "problem": str(error)}
            text = render_to_string(f"cairnlog/{page}.html", context, request)
            # Arguments and errors can have lone surrogates, which UTF-8 lacks.
            content = text.encode(errors="backslashreplace")
            return HttpResponse(
                content, "text/html; charset=utf-8", 200 if page == template else 503
            )

        # This checks the login and the token against CSRF.
        return self.admin_site.admin_view(require_http_methods(["GET", "HEAD", "POST"])(view))

    def _change(self, request: Any) -> None:
        try:
            level, text = _change(request.POST)
        except (Error, ImproperlyConfigured) as error:
            level, text = messages.ERROR, f"The store has refused the change: {error}"
        self.message_user(request, text, level)


def _change(form: Any) -> tuple[int, str]:
    queue, action = _queue(form), form.get("action", "")
    if action == "pause":
        queue.pause()
        return messages.SUCCESS, f"The queue {queue.name} is paused. Running tasks finish."
    if action == "resume":
        queue.resume()
        return messages.SUCCESS, f"The queue {queue.name} is resumed."
    if action == "retry all":
        return messages.SUCCESS, f"Dead tasks that are ready again: {queue.retry_all()}."
    if not queue.change(form.get("job", ""), action):
        return messages.WARNING, "Nothing was changed, because the task is in another state now."
    if action == "cancel":
        return messages.SUCCESS, "The task is cancelled. If it is running, this attempt finishes."
    return messages.SUCCESS, "The task is ready."


def _backends() -> dict[str, TaskBackend]:
    every = {alias: task_backends[alias] for alias in task_backends.settings}
    return {alias: one for alias, one in every.items() if isinstance(one, TaskBackend)}


def _backend(query: Any) -> TaskBackend:
    if backend := _backends().get(query.get("backend")):
        return backend
    raise Http404("TASKS has no such backend of cairnlog.")


def _queue(query: Any) -> Queue:
    if queue := queues_of(_backend(query)).get(query.get("queue")):
        return queue
    raise Http404("The backend has no such queue.")


def _queues(query: Any) -> _Context:
    def row(queue: Queue) -> _Context:
        backlog = queue.backlog()
        counts = {state: getattr(backlog, state) for state in _COUNTED}
        return {
            "queue": queue,
            "counts": counts,
            "age": timedelta(seconds=int(backlog.oldest_ready_age_seconds)),
            "is_paused": backlog.paused,
            "actions": ["resume" if backlog.paused else "pause"],
        }

    def section(backend: TaskBackend) -> _Context:
        context: _Context = {"rows": [*map(row, queues_of(backend).values())]}
        if outbox := backend.outbox:
            cursor = query.get("cursor") if query.get("backend") == backend.alias else None
            context["outbox"] = outbox.metrics()
            context["refused"] = refused_page(backend.options["database"], cursor)
        return context

    backends = [{"alias": alias, **section(one)} for alias, one in _backends().items()]
    return {"title": "Queues", "backends": backends}


def _tasks(query: Any) -> _Context:
    queue, state = _queue(query), query.get("state", "ready")
    entries, cursor = queue.page(state, query.get("cursor"))
    return {
        "title": f"{state.capitalize()} tasks of {queue.name}",
        "queue": queue,
        "is_paused": queue.backlog().paused,
        "states": STATES,
        "state": state,
        "entries": entries,
        "cursor": cursor,
        "actions": ["retry all"] if state == "dead" else [],
    }


def _task(query: Any) -> _Context:
    entry: Entry | None = None
    if "job" in query:
        queue = _queue(query)
        entry = queue.entry(query["job"])
    elif record := (backend := _backend(query))._find(query.get("id", "").strip()):
        queue, entry = Queue(backend, record.queue), Entry(record, backend._results.job_of(record))
    if entry is None:
        return {"title": "No such task"}
    return {"title": entry.name, "queue": queue, "entry": entry}


if apps.is_installed("django.contrib.admin"):
    admin.site.register(Task, TaskAdmin)
