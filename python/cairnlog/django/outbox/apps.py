"""The app's label."""

from django.apps import AppConfig


class OutboxConfig(AppConfig):
    """Has a migration, but no models."""

    name = "cairnlog.django.outbox"
    label = "cairnlog_outbox"
