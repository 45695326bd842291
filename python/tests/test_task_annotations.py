"""A task finds the types of its annotations, however Python stores them."""

import importlib
import sys

import pytest

import cairnlog
import test_tasks

store, tasks = test_tasks.store, test_tasks.tasks

SHOP = """
from dataclasses import dataclass
from functools import wraps
from typing import TYPE_CHECKING

from shop_tasks import tasks
lazy from shop_customers import Customer

if TYPE_CHECKING:
    from sqlite3 import Connection

def with_connection(function):
    @wraps(function)
    def connected(*arguments):
        return function(None, *arguments)
    return connected

def key_of(orders: list[Order]) -> str:
    return str(orders[0].id)

@tasks.task
def first(orders: list[Order]) -> Order:
    return orders[0]

@tasks.task(key=key_of)
@with_connection
def first_in_database(connection: Connection, orders: list[Order]) -> Order:
    return orders[0]

@tasks.task
def greet(customer: Customer) -> Customer:
    return customer

@tasks.task
def close(connection: Connection) -> None:
    pass

type Connections = list[Connection]

@tasks.task
def close_all(connections: Connections) -> None:
    pass

@dataclass
class Order:
    id: int
"""
CUSTOMERS = """
from dataclasses import dataclass

from shop import greet

@dataclass
class Customer:
    name: str
"""

type Ids = list[int]
type Tree = dict[str, Tree] | Ids | None


@pytest.fixture(params=["", "from __future__ import annotations"], ids=["deferred", "text"])
def shop(request, tasks, tmp_path, monkeypatch):
    """The module with the tasks. Its classes are defined after them."""
    sources = {"shop": request.param + SHOP, "shop_customers": CUSTOMERS, "shop_tasks": ""}
    for name, source in sources.items():
        (tmp_path / f"{name}.py").write_text(source)
    monkeypatch.syspath_prepend(tmp_path)
    importlib.import_module("shop_tasks").tasks = tasks
    # `shop` cannot import the class yet, because this module is only half run.
    importlib.import_module("shop_customers")
    yield sys.modules["shop"]
    for name in sources:
        del sys.modules[name]


def result_of(task, *arguments):
    """Runs only this task, because a worker refuses to start with one that has no types."""
    alone = cairnlog.Tasks(task.tasks.store)
    job = task.enqueue(*arguments)
    alone.task(task.__wrapped__)
    assert alone.drain().errors == []
    return job.result(0)


def test_a_class_can_be_defined_after_its_task(shop):
    assert result_of(shop.first, [shop.Order(7)]) == shop.Order(7)


def test_a_class_can_be_imported_lazily(shop):
    assert result_of(shop.greet, shop.Customer("Ada")) == shop.Customer("Ada")


def test_the_type_of_what_a_decorator_supplies_need_not_exist(shop):
    assert result_of(shop.first_in_database, [shop.Order(7)]) == shop.Order(7)


@pytest.mark.parametrize("name", ["close", "close_all"])
def test_the_type_of_an_argument_must_exist(shop, name):
    with pytest.raises(TypeError, match=f"task {name}: .* exist at run time: name 'Connection'"):
        getattr(shop, name).enqueue([])


def test_an_alias_for_types_of_json_needs_no_pydantic(tasks, monkeypatch):
    monkeypatch.setitem(sys.modules, "pydantic", None)
    echo, tree = test_tasks.echo_of(tasks, Tree), {"a": {"b": [1], "c": None}}
    assert result_of(echo, tree) == tree
    with pytest.raises(TypeError, match="the argument value must be Tree"):
        echo.enqueue({"a": {"b": ["1"]}})
