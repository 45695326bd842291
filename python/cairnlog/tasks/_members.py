"""Reads the members of enums that a job of 0.6.0 lists.

In a union such as `Format | str`, a member and its value have the same JSON.
"""

import dataclasses
from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from enum import Enum
from itertools import chain, repeat
from typing import Any

from ._schemas import Choices, Schema

Place = list[Any]
"""The path to a member, the name of its class, and its value. If only some of the equal values at
this path are members, their numbers follow."""

_VALUES = (str, int, float)
_ITEM, _KEY = "[]", "{}"
_Change = Callable[[str, Any, dict[str, type[Enum]]], Any]
"""Gets a path, the value there, and the enums that its annotation has."""


class Members:
    """Restores the members in the values of one annotation."""

    def __init__(self, schema: Schema) -> None:
        kinds = set(_kinds_in(schema))
        is_possible = "union" in kinds and not kinds.isdisjoint(("enum", "literal"))
        self._choices = Choices.of(schema) if is_possible else None

    def restored(self, value: Any, places: list[Place]) -> Any:
        """A member that this version lacks stays as it has arrived."""
        if self._choices is None:
            return value
        seen: Counter[tuple[str, Any]] = Counter()
        wanted: dict[tuple[str, Any], list[tuple[str, set[int]]]] = {}
        for path, kind, plain, *numbers in places:
            wanted.setdefault((path, plain), []).append((kind, set(numbers)))

        def restore(path: str, leaf: Any, enums: dict[str, type[Enum]]) -> Any:
            number = seen[path, leaf]
            seen[path, leaf] += 1
            for kind, numbers in wanted.get((path, leaf), ()):
                if kind in enums and (not numbers or number in numbers):
                    with suppress(ValueError):
                        return enums[kind](leaf)
            return leaf

        return _changed(value, "", self._choices, restore)


def _kinds_in(schema: Any) -> Iterator[str]:
    if isinstance(schema, dict):
        if isinstance(schema.get("type"), str):
            yield schema["type"]
            schema = {
                name: it for name, it in schema.items() if name not in ("default", "metadata")
            }
        schema = list(schema.values())
    if isinstance(schema, list | tuple):
        for part in schema:
            yield from _kinds_in(part)


def _changed(value: Any, path: str, choices: Choices, change: _Change) -> Any:
    """Applies `change` to each text and number that can be a member. Copies nothing else."""
    if isinstance(value, _VALUES):
        return change(path, value, choices.enums) if choices.enums else value
    if dataclasses.is_dataclass(value) or hasattr(value, "__pydantic_fields_set__"):
        is_dataclass = dataclasses.is_dataclass(value)
        for name in [it.name for it in dataclasses.fields(value)] if is_dataclass else vars(value):
            old = getattr(value, name, None)
            if (new := _changed(old, f"{path}.{name}", choices.field(name), change)) is not old:
                object.__setattr__(value, name, new)
    elif isinstance(value, dict):
        _change_dict(value, path, choices, change)
    elif isinstance(value, list | tuple | set | frozenset | deque):
        *first, further = choices.items
        each = chain(first, repeat(further))
        if items := _each_changed(value, repeat(path + _ITEM), each, change):
            return getattr(type(value), "_make", type(value))(items)
    return value


def _change_dict(value: dict[Any, Any], path: str, choices: Choices, change: _Change) -> None:
    keys = _each_changed(value, repeat(path + _KEY), repeat(choices.keys), change)
    # The keys of a TypedDict arrive in another order.
    fields = choices.field_names
    paths = (f"{path}.{key}" if key in fields else path + _ITEM for key in value)
    each = (choices.field(key) if key in fields else choices.values for key in value)
    items = _each_changed(value.values(), paths, each, change)
    if keys or items:
        pairs = list(zip(keys or value, items or value.values(), strict=True))
        value.clear()
        for key, item in pairs:
            value[key] = item


def _each_changed(
    values: Iterable[Any], paths: Iterable[str], choices: Iterable[Choices], change: _Change
) -> list[Any] | None:
    """Returns None if all stay."""
    changed = list(map(_changed, values, paths, choices, repeat(change)))
    return None if all(new is old for new, old in zip(changed, values, strict=True)) else changed
