"""Tells whether a child that has loaded only the settings has those of its worker.

Most values are not compared, because settings can differ in each process, as a random key does.
"""

import sys

from django.conf import global_settings, settings

Description = dict[str, str]
"""The keys are for the log. The values are not, because they can have secrets."""


def describe_settings() -> Description:
    """Says where the settings and the data are, which settings exist, and which ones a program
    has assigned after Django loaded them."""
    description = {"the module of the settings": str(settings.SETTINGS_MODULE)}
    module = sys.modules.get(settings.SETTINGS_MODULE)
    for name, value in vars(settings._wrapped).items():
        if not name.isupper() or name == "SETTINGS_MODULE":
            continue
        description[f"the setting {name}"] = ""
        if value is not getattr(module, name, getattr(global_settings, name, None)):
            description[f"the assignment to settings.{name}"] = ""
    for alias, backend in getattr(settings, "TASKS", {}).items():
        path = (backend.get("OPTIONS") or {}).get("path")
        description[f"the store of TASKS[{alias!r}]"] = str(path)
    for alias, database in settings.DATABASES.items():
        # Django fills in an empty name, and an empty default database, at their first use.
        if database.get("NAME"):
            description[f"the database {alias!r}"] = str(database["NAME"])
    return description


def missing_in(child: Description, worker: Description) -> list[str]:
    return [name for name, value in worker.items() if child.get(name) != value]
