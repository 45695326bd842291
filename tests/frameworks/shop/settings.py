"""A Django project. The test gives its directory, and further options as JSON."""

import json
import os

SECRET_KEY = "test"
USE_TZ = True
INSTALLED_APPS = ["cairnlog.django", "cairnlog.django.outbox"]
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.sqlite3",
        "NAME": "shop.db",
        # A test reads while a worker writes, and either one can stall with the lock.
        "OPTIONS": {"timeout": 120, "transaction_mode": "IMMEDIATE"},
    }
}
TASKS = {
    "default": {
        "BACKEND": "cairnlog.django.TaskBackend",
        "QUEUES": ["default", "mail.urgent"],
        "OPTIONS": {"path": "store", **json.loads(os.environ.get("SHOP_OPTIONS", "{}"))},
    }
}
