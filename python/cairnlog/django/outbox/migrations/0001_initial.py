"""Creates the tables of the outbox."""

from typing import Any

from django.db import migrations

from cairnlog._native import OutboxTable
from cairnlog.outbox import TABLE


def _create(apps: Any, editor: Any) -> None:
    for sql in OutboxTable(editor.connection.vendor, TABLE).schema():
        editor.execute(sql)


def _drop(apps: Any, editor: Any) -> None:
    for table in (TABLE, f"{TABLE}_store"):
        editor.execute(f"DROP TABLE {table}")


class Migration(migrations.Migration):
    """MariaDB cannot create tables inside a transaction."""

    initial = True
    atomic = False
    operations = (migrations.RunPython(_create, _drop),)
