"""A model without a table. The admin and Django's permissions know only models."""

from typing import Any

from django.db import models


class _NoRows(models.Manager):
    """Keeps commands such as `dumpdata` from reading the table."""

    def get_queryset(self) -> Any:
        return super().get_queryset().none()


class Task(models.Model):
    """Has the permissions `cairnlog.view_task` and `cairnlog.change_task`, and no rows."""

    id = models.CharField(primary_key=True, max_length=64)
    objects = _NoRows()

    class Meta:
        app_label = "cairnlog"
        base_manager_name = "objects"
        default_permissions = ("view", "change")
        managed = False
