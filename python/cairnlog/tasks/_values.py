"""Converts values to JSON and back, by their annotations."""

from __future__ import annotations

import dataclasses
import json
import math
import reprlib
from types import NoneType, UnionType
from typing import Any, Literal, Protocol, Union, get_args, get_origin

_PLAIN = (Any, object, NoneType, bool, int, float, str, list, dict)


class Converter(Protocol):
    """Both methods raise TypeError for a value that does not fit. Its text begins with "must"."""

    def to_json(self, value: Any) -> Any:
        """Returns what `json.dumps` can write, and what `from_json` turns into an equal value."""

    def from_json(self, value: Any) -> Any: ...


def converter_for(annotation: Any) -> Converter:
    """Raises TypeError if the annotation has no form in JSON, or needs the missing pydantic."""
    return _Plain(annotation) if _is_plain(annotation) else _Pydantic(annotation)


def dumps(value: Any) -> bytes:
    return json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode()


def _name(annotation: Any) -> str:
    if annotation in (Any, object):
        return "a value of JSON, because it has no other annotation"
    return annotation.__name__ if isinstance(annotation, type) else str(annotation)


def _is_plain(annotation: Any) -> bool:
    """Whether JSON has the values of an annotation as they are."""
    origin, arguments = get_origin(annotation), get_args(annotation)
    if origin is Literal:
        return all(type(value) in _PLAIN for value in arguments)
    if origin is dict and arguments and arguments[0] is not str:
        return False
    if origin in (list, dict, Union, UnionType):
        return all(map(_is_plain, arguments))
    return annotation in _PLAIN


def _fits(annotation: Any, value: Any) -> bool:
    kind, arguments = get_origin(annotation) or annotation, get_args(annotation)
    if kind in (Any, object):
        # A tuple would arrive as a list, and a member of an enum as its value.
        return type(value) in _PLAIN and type(value) is not object and _fits(type(value), value)
    if kind in (Union, UnionType):
        return any(_fits(one, value) for one in arguments)
    if kind is Literal:
        return value in arguments
    if kind is float:
        return isinstance(value, int) or (isinstance(value, float) and math.isfinite(value))
    if not isinstance(value, kind):
        return False
    item = arguments[-1] if arguments else Any
    if kind is dict:
        return all(isinstance(key, str) and _fits(item, one) for key, one in value.items())
    return kind is not list or all(_fits(item, one) for one in value)


class _Plain:
    def __init__(self, annotation: Any) -> None:
        self._annotation = annotation

    def to_json(self, value: Any) -> Any:
        if not _fits(self._annotation, value):
            raise TypeError(f"must be {_name(self._annotation)}: found {reprlib.repr(value)}")
        return value

    from_json = to_json


class _Pydantic:
    def __init__(self, annotation: Any) -> None:
        self._name = _name(annotation)
        try:
            import pydantic
        except ImportError:
            advice = "install pydantic, which converts it"
            raise TypeError(f"must have a type of JSON, not {self._name}, or {advice}") from None
        try:
            self._adapter: Any = pydantic.TypeAdapter(annotation)
        except pydantic.PydanticUserError as error:
            raise TypeError(f"must have a type that JSON can hold, not {self._name}") from error

    def to_json(self, value: Any) -> Any:
        adapter = self._adapter
        try:
            checked = adapter.validate_python(value, strict=True)
            text = adapter.dump_json(checked, by_alias=True, round_trip=True, warnings="error")
            arrived = adapter.validate_json(text)
        except ValueError as error:
            raise self._refusal(value, error) from None
        if not _is_same(checked, arrived):
            change = f"{reprlib.repr(value)} would become {reprlib.repr(arrived)}"
            raise TypeError(f"must stay the same in JSON, but {change}")
        return json.loads(text)

    def from_json(self, value: Any) -> Any:
        try:
            return self._adapter.validate_json(json.dumps(value))
        except ValueError as error:
            raise self._refusal(value, error) from None

    def _refusal(self, value: Any, error: Any) -> TypeError:
        # Only the errors of a validation have a list.
        problems = error.errors() if hasattr(error, "errors") else []
        places = (": ".join([*map(str, one["loc"]), one["msg"]]) for one in problems)
        reasons = "; ".join(places) or str(error)
        return TypeError(f"must be {self._name}: found {reprlib.repr(value)} ({reasons})")


def _is_same(given: Any, arrived: Any) -> bool:
    """Like ``==``, also for dataclasses without it. A `Sequence` can arrive as a list."""
    if isinstance(given, list | tuple) and isinstance(arrived, list | tuple):
        return len(given) == len(arrived) and all(map(_is_same, given, arrived))
    if isinstance(given, dict) and isinstance(arrived, dict):
        same = (_is_same(value, arrived[key]) for key, value in given.items())
        return given.keys() == arrived.keys() and all(same)
    if dataclasses.is_dataclass(given) or hasattr(given, "__pydantic_fields_set__"):
        return type(given) is type(arrived) and _is_same(_fields_of(given), _fields_of(arrived))
    return bool(given == arrived)


def _fields_of(value: Any) -> dict[str, Any]:
    if dataclasses.is_dataclass(value):
        return {field.name: getattr(value, field.name, None) for field in dataclasses.fields(value)}
    return dict(value)
