"""Names the class of a value, and finds it again without importing a module of the program."""

import dataclasses
import importlib
from collections import OrderedDict, defaultdict, deque
from collections.abc import Callable, Iterator
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from functools import cached_property, lru_cache
from pathlib import PosixPath, PurePosixPath
from typing import Any
from uuid import UUID

from ._schemas import MAPPINGS, Schema, classes_in

SETS = (set, frozenset)
ARRAYS = (list, tuple, deque, *SETS)
_MUTABLE = (list, deque, set, dict, OrderedDict, defaultdict)
_MADE_OF_TEXT = (UUID, PosixPath, PurePosixPath)
_TIMES = (datetime, date, time, timedelta)
_NUMBERS = (bool, int, float, Decimal)
_BASES = {*ARRAYS, *MAPPINGS, *_MUTABLE, *_MADE_OF_TEXT, *_TIMES, *_NUMBERS, str, bytes}
_LIBRARIES = (
    *("builtins", "collections", "datetime", "decimal", "fractions", "ipaddress", "pathlib"),
    *("uuid", "zoneinfo", "pydantic"),
)
"""The classes of these packages need not be in an annotation."""
_SCRIPTS = ("__main__", "__mp_main__")
_CACHED_CLASSES = 1024


def base_of(kind: Any) -> Any:
    """The standard class whose JSON a subclass has. Any other class is its own base."""
    for base in kind.__mro__:
        if base in _BASES:
            return base
    return kind


def is_record(value: Any) -> bool:
    kind: Any = type(value)
    return _is_record_class(kind)


@lru_cache(_CACHED_CLASSES)
def _is_record_class(kind: Any) -> bool:
    has_fields = hasattr(kind, "__dataclass_fields__") or hasattr(kind, "__pydantic_fields_set__")
    return has_fields and not issubclass(kind, Enum)


def has_attributes(value: Any) -> bool:
    """Whether the value is more than what its standard class holds."""
    is_subclass = base_of(type(value)) is not type(value) and not isinstance(value, Enum)
    return is_subclass or is_record(value)


def attributes_of(value: Any) -> dict[str, Any]:
    """Without those that the value computes again, and those of Python itself."""
    kind: Any = type(value)
    slots, cached = _layout_of(kind)
    attributes = {
        **getattr(value, "__dict__", {}),
        **{name: getattr(value, name) for name in slots if hasattr(value, name)},
        **of_model(value, "__pydantic_extra__"),
        **of_model(value, "__pydantic_private__"),
    }
    return {name: it for name, it in attributes.items() if name not in cached}


def of_model(value: Any, name: str) -> Any:
    """An attribute of pydantic, or an empty dict. A `__getattr__` of another class is not run."""
    return (is_record(value) and getattr(value, name, None)) or {}


def field_names(record: Any) -> set[str]:
    if dataclasses.is_dataclass(record):
        return {field.name for field in dataclasses.fields(record)}
    return {*getattr(type(record), "model_fields", ())}


def set_attribute(value: Any, name: str, new: Any) -> None:
    """Runs no validator, and also works for a frozen value."""
    if name in of_model(value, "__private_attributes__"):
        value.__pydantic_private__[name] = new
    elif name in of_model(value, "__pydantic_extra__"):
        value.__pydantic_extra__[name] = new
    else:
        object.__setattr__(value, name, new)


@lru_cache(_CACHED_CLASSES)
def _layout_of(kind: Any) -> tuple[list[str], set[str]]:
    """The slots of a class, and the names of the attributes that need not be carried."""
    standard = base_of(kind).__mro__ if base_of(kind) is not kind else ()
    own = [vars(it) for it in kind.__mro__ if it not in standard]
    slots = [
        name
        for members in own
        for name, it in members.items()
        if "__slots__" in members and type(it).__name__ == "member_descriptor"
    ]
    cached = {name for it in own for name in it if isinstance(it[name], cached_property)}
    return [name for name in slots if not name.startswith("__")], {*cached, "__orig_class__"}


def instance_of(kind: Any, value: Any) -> Any:
    """Gives a value the class `kind`. If its base can make it, its own constructor does not run."""
    base = base_of(kind)
    if issubclass(kind, Enum):
        return kind(value)
    if base in _MADE_OF_TEXT:
        return kind(str(value))
    if base in _MUTABLE:
        made = base.__new__(kind)
        (base.extend if base in (list, deque) else base.update)(made, value)
        return made
    if not _shares_new(kind, base):
        return kind(value)
    if base in _TIMES:
        # The only form that all four have, and that keeps `fold`.
        return base.__new__(kind, *base.__reduce_ex__(value, 4)[1])
    return base.__new__(kind, value)


def _shares_new(kind: type, base: type) -> bool:
    """A class of an extension, such as a number of numpy, has its own way to be made."""
    makers = (vars(it).get("__new__") for it in kind.__mro__[: kind.__mro__.index(base)])
    return all(maker is None or isinstance(maker, staticmethod) for maker in makers)


def name_of(kind: type) -> str:
    package = kind.__module__.partition(".")[0]
    module = package if package in _LIBRARIES else kind.__module__
    return kind.__qualname__ if module == "builtins" else f"{module}:{kind.__qualname__}"


class Classes:
    """Finds the classes that the values of one annotation can have."""

    def __init__(self, schema: Schema, converter_for: Callable[[type], Any]) -> None:
        self._annotated = list(dict.fromkeys(classes_in(schema)))
        self._converter_for = converter_for

    def find(self, name: str) -> type | None:
        """A class of the annotation, also if it has moved to another module, one of a library, or
        the newest such enum of this process."""
        module, _, own = name.rpartition(":")
        named = [it for it in self._annotated if it.__qualname__ == own]
        if found := next((it for it in named if name_of(it) == name), None):
            return found
        if (module or "builtins") in _LIBRARIES:
            found = getattr(importlib.import_module(module or "builtins"), own, None)
            return found if isinstance(found, type) else None
        enums = (it for it in _subclasses_of(Enum) if _has_name(it, name, base_of(it)))
        return named[0] if named else next(enums, None)

    def find_subclass(self, name: str, base: type) -> type | None:
        """Also finds one that this process has defined elsewhere, and then the newest."""
        found = self.find(name)
        if found and base_of(found) is base:
            return found
        return next((it for it in _subclasses_of(base) if _has_name(it, name, base)), None)

    def write(self, value: Any) -> Any:
        """The JSON of a value without parts, by its own class."""
        return self._converter_for(base_of(type(value))).write(value).json

    def read(self, kind: type, value: Any) -> Any:
        """Reads the JSON of a value again, as another class."""
        from pydantic_core import to_jsonable_python

        written = to_jsonable_python(value, by_alias=True, round_trip=True)
        return self._converter_for(kind).from_json(written)


def _subclasses_of(kind: type) -> Iterator[type]:
    subclasses: list[type] = type.__subclasses__(kind)
    for subclass in reversed(subclasses):
        yield from _subclasses_of(subclass)
        yield subclass


def _has_name(kind: type, name: str, base: type) -> bool:
    module, _, own = name.rpartition(":")
    if kind.__qualname__ != own or base_of(kind) is not base:
        return False
    # A script has another name where it is imported.
    return name_of(kind) == name or module in _SCRIPTS or kind.__module__ in _SCRIPTS
