"""The app's label. The default one, `django`, would mislead."""

from django.apps import AppConfig


class CairnlogConfig(AppConfig):
    """Provides the command `cairnlog_worker`, and the pages in the admin."""

    name = "cairnlog.django"
    label = "cairnlog"
