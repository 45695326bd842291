"""Settings for a trial on your own machine."""

from pathlib import Path

DATA = Path.cwd()
INVOICES = DATA / "invoices"

TASKS = {
    "default": {
        "BACKEND": "cairnlog.django.TaskBackend",
        "OPTIONS": {
            "path": DATA / "task-store",
            "database": "default",
            "retry_delays": [60],
            "time_limit": 300,
        },
    }
}
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.sqlite3",
        "NAME": DATA / "shop.db",
        # Several processes write, so each transaction waits for its turn at its beginning.
        "OPTIONS": {"transaction_mode": "IMMEDIATE", "timeout": 60},
    }
}
INSTALLED_APPS = [
    "django.contrib.admin",
    "django.contrib.auth",
    "django.contrib.contenttypes",
    "django.contrib.messages",
    "django.contrib.sessions",
    "django.contrib.staticfiles",
    "cairnlog.django",
    "cairnlog.django.outbox",
    "orders",
]
MIDDLEWARE = [
    "django.contrib.sessions.middleware.SessionMiddleware",
    "django.middleware.csrf.CsrfViewMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
    "django.contrib.messages.middleware.MessageMiddleware",
]
TEMPLATES = [
    {
        "BACKEND": "django.template.backends.django.DjangoTemplates",
        "APP_DIRS": True,
        "OPTIONS": {
            "context_processors": [
                "django.template.context_processors.request",
                "django.contrib.auth.context_processors.auth",
                "django.contrib.messages.context_processors.messages",
            ]
        },
    }
]
DEBUG = True
SECRET_KEY = "only for this example"
ROOT_URLCONF = "orders.urls"
STATIC_URL = "static/"
TIME_ZONE = "UTC"
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
