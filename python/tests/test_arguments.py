"""The error for an argument of a wrong type names it, in every method."""

import inspect
from collections.abc import Callable, Iterator
from typing import Any

import pytest

import cairnlog
from cairnlog import Filter, Message, Store, _arguments, _native

# Right values for the arguments that have no default.
RIGHT: dict[str, Any] = {
    "body": b"x",
    "checker": print,
    "destination": "copy",
    "expression": "a",
    "delay": 0,
    "from_offset": 0,
    "group": "billing",
    "half_offset": 0,
    "id": "0",
    "items": cairnlog.encode_batch([Message("orders", b"x")]),
    "key": "a",
    "listener": print,
    "message": Message("orders", b"x"),
    "messages": [],
    "name": "a",
    "max_messages": 1,
    "offset": 0,
    "path": "data",
    "queue_id": 0,
    "queue_offset": 0,
    "queues": 1,
    "schedule": "10m",
    "share": 0.5,
    "started": True,
    "state": "ready",
    "store": "orders",
    "text": "a",
    "timeout": 0,
    "timestamp_ms": 0,
    "topic": "orders",
    "topics": "orders",
}
# The names behind ** in a signature.
RARE = _arguments.RareFields.__annotations__
OF_CONSUMERS = _arguments.ConsumerOptions.__annotations__
OF_STORES = dict(_native.OPTION_NAMES)


def calls(store: Store) -> Iterator[Callable[..., object]]:
    """All public functions, constructors and methods with arguments."""
    yield from (Message, cairnlog.backup, cairnlog.encode_batch, Filter.sql, Filter.tags)
    store.append("orders", b"x")
    (message,) = store.scan()
    consumer = store.consumer("billing", "orders", start_from="first")
    with consumer, store.tail("orders") as tail:
        delivery, queue = next(consumer), store.queue("orders", 0)
        for owner in (store, queue, delivery, consumer, tail, store.scan(), message):
            for name in dir(owner):
                call = getattr(owner, name)
                if not name.startswith("_") and callable(call):
                    yield call


def arguments(store: Store) -> Iterator[tuple[Callable[..., object], dict[str, Any], str]]:
    """Each argument of these calls, after the call and right values for what it needs."""
    right = dict(RIGHT)
    for call in calls(store):
        needed, names = {}, []
        if isinstance(owner := getattr(call, "__self__", None), cairnlog.Delivery):
            right["delivery"] = owner
        for name, parameter in inspect.signature(call).parameters.items():
            if parameter.kind is parameter.VAR_KEYWORD:
                consumes = call.__name__ in ("consumer", "subscribe")
                names += RARE if name == "rare" else OF_CONSUMERS if consumes else OF_STORES
                continue
            names.append(name)
            if parameter.default is parameter.empty:
                needed[name] = right[name]
        for name in names:
            yield call, needed, name


def test_a_wrong_type_is_an_error_that_names_the_argument(store: Store) -> None:
    tried = 0
    for call, needed, name in arguments(store):
        with pytest.raises(TypeError) as caught:
            call(**needed | {name: object()})
        assert name in str(caught.value), f"{call.__name__}({name}=...): {caught.value}"
        tried += 1
    assert tried > 300


def test_a_number_outside_its_limits_is_an_error_that_names_the_argument(store: Store) -> None:
    tried = 0
    for call, needed, name in arguments(store):
        for number in (-(1 << 70), 1 << 70):
            if name in OF_STORES or (name == "timeout" and number > 0):
                # The engine checks the numbers of options. A long timeout is no limit.
                continue
            with pytest.raises((TypeError, ValueError)) as caught:
                call(**needed | {name: number})
            assert name in str(caught.value), f"{call.__name__}({name}={number}): {caught.value}"
            tried += type(caught.value) is not TypeError
    assert tried > 100


@pytest.mark.parametrize(
    ("wrong", "text"),
    [
        ({"properties": {"price": 12}}, "properties: 'int' object"),
        ({"properties": {12: "price"}}, "properties: 'int' object"),
        ({"keys": [7]}, "keys: 'int' object"),
        ({"keys": "a"}, "keys must be a list of str, not one str"),
        ({"tag": "\ud800"}, "not allowed in tag"),
        ({"keys": ["\ud800"]}, "not allowed in keys"),
        ({"born_host": ("127.0.0.1", 1 << 16)}, "born_host: "),
        ({"delay_level": -1}, "delay_level is too small: found -1"),
        ({"queue_id": 1 << 31}, "queue_id is too large"),
    ],
)
def test_an_error_about_a_part_of_an_argument_names_it(
    store: Store, wrong: dict[str, Any], text: str
) -> None:
    for call in (store.append, store.append_async, Message):
        with pytest.raises((TypeError, ValueError)) as caught:
            call("orders", b"20 pears", **wrong)
        assert text in str(caught.value)
    assert list(store.scan()) == []


def test_an_error_of_the_program_is_the_cause(store: Store) -> None:
    def messages() -> Iterator[Message]:
        yield Message("orders", b"20 pears")
        raise TypeError("no order")

    with pytest.raises(TypeError, match="messages: no order") as caught:
        store.append_many(messages())
    assert caught.value.__cause__ is not None and caught.value.__cause__.__traceback__ is not None
