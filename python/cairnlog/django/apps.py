"""The app's label. The default one, `django`, would mislead."""

from django.apps import AppConfig


class CairnlogConfig(AppConfig):
    """Provides the command `cairnlog_worker`."""

    name = "cairnlog.django"
    label = "cairnlog"
