"""Turns the value that was read from JSON into the one that was written.

A step is a list with its name and its arguments. Jobs and results store steps, so their meaning is
fixed. A step changes nothing if it finds another kind of value, as with another version of a task.
"""

from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from copy import deepcopy
from datetime import datetime, time, timezone
from itertools import chain, groupby, repeat
from typing import Any
from zoneinfo import ZoneInfo

from ._classes import (
    ARRAYS,
    SETS,
    Classes,
    attributes_of,
    base_of,
    field_names,
    has_attributes,
    instance_of,
    is_record,
    set_attribute,
)
from ._schemas import MAPPINGS

Steps = list[list[Any]]
Runs = list[list[Any]]
"""The steps for each part of a collection. A run has a count, and the steps for so many parts."""


def runs_of(each: list[Steps]) -> Runs:
    # In JSON, the equal values 1, 1.0 and True differ.
    runs = (list(equal) for _, equal in groupby(each, repr))
    return [[len(run), run[0]] for run in runs]


def items_of(array: Iterable[Any]) -> list[Any]:
    """In an order that is the same in each process."""
    return sorted(array, key=_place_of) if isinstance(array, SETS) else list(array)


def keys_of(mapping: Mapping[Any, Any]) -> list[Any]:
    """In an order that does not depend on that of the fields of a TypedDict."""
    return sorted(mapping) if all(type(key) is str for key in mapping) else list(mapping)


def _place_of(value: Any) -> str:
    if isinstance(value, ARRAYS):
        return str(list(map(_place_of, items_of(value))))
    if is_record(value):
        return str([_place_of(getattr(value, name, None)) for name in sorted(field_names(value))])
    return repr(value)


def is_alike(kind: type, value: Any) -> bool:
    """Whether a collection of this class can take the parts of the value."""
    return any(issubclass(kind, it) and isinstance(value, it) for it in (ARRAYS, MAPPINGS))


class Restorer:
    """Has a method for each step. It may change the value that it gets."""

    def __init__(self, classes: Classes) -> None:
        self._classes = classes
        self._subclasses: dict[str, type | None] = {}

    def restored(self, value: Any, steps: Steps) -> Any:
        for name, *arguments in steps:
            step = getattr(self, f"_{name}_step", None)
            if step is None:
                raise TypeError(f"must be read by a newer cairnlog, which knows the step {name!r}")
            value = step(value, *arguments)
        return value

    def _each(self, parts: list[Any], runs: Runs) -> Iterator[Any]:
        if sum(count for count, _ in runs) != len(parts):
            return iter(parts)
        each = chain.from_iterable(repeat(steps, count) for count, steps in runs)
        return map(self.restored, parts, each, strict=True)

    def _is_step(self, value: Any, new: Any) -> Any:
        # A run gives its steps to several parts.
        return deepcopy(new)

    def _class_step(self, value: Any, old: str, name: str) -> Any:
        if type(value).__name__ != old:
            return value
        kind = self._classes.find(name)
        if kind is None:
            raise TypeError(f"must have a class that this process knows: found {name}")
        if is_alike(kind, value):
            return instance_of(kind, value)
        return self._classes.read(kind, value)

    def _subclass_step(self, value: Any, old: str, name: str) -> Any:
        """If this process lacks the class or the member of an enum, the value of the base stays."""
        if type(value).__name__ != old:
            return value
        if name not in self._subclasses:
            self._subclasses[name] = self._classes.find_subclass(name, type(value))
        if kind := self._subclasses[name]:
            with suppress(ValueError):
                return instance_of(kind, value)
        return value

    def _items_step(self, value: Any, runs: Runs) -> Any:
        if not isinstance(value, ARRAYS):
            return value
        items = list(self._each(items_of(value), runs))
        if isinstance(value, tuple | frozenset):
            return instance_of(type(value), items)
        value.clear()
        (value.update if isinstance(value, set) else value.extend)(items)
        return value

    def _entries_step(self, value: Any, of_keys: Runs, of_values: Runs, order: list[int]) -> Any:
        """`order` is empty if the keys have arrived in the right one."""
        if not isinstance(value, MAPPINGS):
            return value
        keys = keys_of(value)
        values = self._each([value[key] for key in keys], of_values)
        entries = dict(zip(keys, zip(self._each(keys, of_keys), values, strict=True), strict=True))
        ordered = [keys[it] for it in order] if order and len(order) == len(keys) else list(value)
        pairs = [entries[key] for key in ordered]
        if isinstance(value, frozendict):
            return instance_of(type(value), pairs)
        value.clear()
        for key, item in pairs:
            value[key] = item
        return value

    def _attributes_step(self, value: Any, each: dict[str, Steps]) -> Any:
        attributes = attributes_of(value) if has_attributes(value) else None
        for name, steps in each.items():
            if attributes is not None and (name in attributes or steps[0][0] == "is"):
                # A class with slots can have lost the attribute.
                with suppress(AttributeError):
                    set_attribute(value, name, self.restored(attributes.get(name), steps))
        return value

    def _unset_step(self, value: Any, *names: str) -> Any:
        if hasattr(value, "__pydantic_fields_set__"):
            value.__pydantic_fields_set__.difference_update(names)
        return value

    def _set_step(self, value: Any, *names: str) -> Any:
        if hasattr(value, "__pydantic_fields_set__"):
            value.__pydantic_fields_set__.update(field_names(value) & {*names})
        return value

    def _zone_step(self, value: Any, key: str) -> Any:
        return value.replace(tzinfo=ZoneInfo(key)) if isinstance(value, datetime | time) else value

    def _offset_step(self, value: Any, *name: str) -> Any:
        if isinstance(value, datetime | time) and (offset := value.utcoffset()) is not None:
            return value.replace(tzinfo=timezone(offset, *name))
        return value

    def _fold_step(self, value: Any) -> Any:
        return value.replace(fold=1) if isinstance(value, datetime | time) else value

    def _maxlen_step(self, value: Any, length: int | None) -> Any:
        if base_of(type(value)) is deque:
            deque.__init__(value, list(value), length)
        return value

    def _factory_step(self, value: Any, name: str | None) -> Any:
        if isinstance(value, defaultdict):
            value.default_factory = self._classes.find(name) if name else None
        return value
