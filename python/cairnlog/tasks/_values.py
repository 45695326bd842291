"""Converts values to JSON and back, by their annotations."""

import dataclasses
import json
import math
import re
import reprlib
import sys
from collections import deque
from contextlib import suppress
from datetime import datetime, timezone
from functools import cached_property, lru_cache
from types import NoneType
from typing import Any, Literal, NamedTuple, Protocol, TypeAliasType, Union, get_args, get_origin

from ._classes import Classes
from ._differences import Differences
from ._members import Members
from ._schemas import MAPPINGS, KnownFields, extended, unquoted
from ._steps import Restorer, Steps

_PLAIN = (Any, object, NoneType, bool, int, float, str, list, dict)
_SURROGATE = re.compile(r"[\ud800-\udfff]")
# JSON reads these two characters as one.
_SURROGATE_PAIR = re.compile(r"[\ud800-\udbff][\udc00-\udfff]")
# Python's limit for the digits of an integer is never below this.
_SHORT_INT_BITS = 2000
_REFUSALS = (ValueError, TypeError, OverflowError, RecursionError)
_ENCODER = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":"))
_CACHED_CONVERTERS = 256


class Written(NamedTuple):
    json: Any
    """What `dumps` can write."""
    checked: Any
    """What the annotation has made of the given value."""
    arrived: Any
    """What `from_json` makes of the JSON."""
    is_filtered: bool = False
    """Whether the annotation has dropped keys, which no step may store."""


class Converter(Protocol):
    """A value that does not fit causes a TypeError, whose text begins with "must"."""

    is_plain: bool
    """Whether JSON has the values as they are."""

    @property
    def members(self) -> Members: ...

    @property
    def classes(self) -> Classes: ...

    def write(self, value: Any, *, may_drop_keys: bool = False) -> Written:
        """With `may_drop_keys`, the JSON lacks the keys of a dict that the annotation lacks."""

    def from_json(self, value: Any) -> Any: ...

    def unknown_fields(self, value: Any) -> list[str]:
        """The sorted names of the fields, at any depth, that `from_json` drops. Never raises."""


def converter_for(annotation: Any) -> Converter:
    """Raises TypeError if the annotation has no form in JSON, or needs the missing pydantic."""
    try:
        return _Plain(annotation) if _is_plain(annotation) else _Pydantic(annotation)
    except NameError as error:
        # Python evaluates an alias at its first use.
        raise TypeError(f"must have types that exist at run time: {error}") from None


def steps_for(value: Any, written: Written, converter: Converter, *, may_lose: bool) -> Steps:
    """The steps for what the JSON does not show. Raises TypeError if they cannot restore all."""
    if value is written.arrived:
        return []
    differences = Differences(converter.classes)
    try:
        steps = differences.between(written.checked, written.arrived)
        if not written.is_filtered:
            steps += differences.before_validation(value, written.checked)
    except Exception as error:
        # The comparison runs methods of the value, and fails for one that contains itself.
        if may_lose:
            return []
        raise TypeError(f"must be a value that can be compared: {error!r}") from error
    if differences.lost and not may_lose:
        part = differences.lost[0]
        what = f"{_shown(part)} of the class {type(part).__name__}"
        raise TypeError(f"must arrive as it is, but a job cannot carry {what}")
    return steps


def restored(value: Any, steps: Steps, converter: Converter) -> Any:
    try:
        return Restorer(converter.classes).restored(value, steps)
    except (ValueError, LookupError) as error:
        raise TypeError(f"must be a value that this process can make: {error}") from error


def dumps(value: Any) -> bytes:
    # A lone surrogate has no UTF-8, and Python escapes it as JSON does.
    return _ENCODER.encode(value).encode(errors="backslashreplace")


def _shown(value: Any) -> str:
    try:
        return reprlib.repr(value)
    except ValueError:
        return "an integer with too many digits"


def _name(annotation: Any) -> str:
    if annotation in (Any, object):
        return "a value of JSON, because it has no other annotation"
    return annotation.__name__ if isinstance(annotation, type) else str(annotation)


def _is_plain(annotation: Any, outer: tuple[TypeAliasType, ...] = ()) -> bool:
    """Whether JSON has the values of an annotation as they are. It is inside these aliases."""
    if isinstance(annotation, TypeAliasType):
        return annotation in outer or _is_plain(annotation.__value__, (*outer, annotation))
    origin, arguments = get_origin(annotation), get_args(annotation)
    if origin is Literal:
        return all(type(value) in _PLAIN for value in arguments)
    if origin is dict and arguments and arguments[0] is not str:
        return False
    if origin in (list, dict, Union):
        return all(_is_plain(one, outer) for one in arguments)
    return annotation in _PLAIN


def _fits(annotation: Any, value: Any, is_exact: bool) -> bool:
    """With `is_exact`, no part of the value may be of a subclass."""
    kind: Any
    arguments: tuple[Any, ...]
    if type(annotation) is type:
        # The functions of `typing` would take most of the time.
        kind, arguments = annotation, ()
    elif isinstance(annotation, TypeAliasType):
        return _fits(annotation.__value__, value, is_exact)
    else:
        kind, arguments = get_origin(annotation) or annotation, get_args(annotation)
    if kind in (Any, object):
        # A tuple would arrive as a list, and a member of an enum as its value.
        kind = type(value)
        return kind in _PLAIN and kind is not object and _fits(kind, value, is_exact)
    if kind is Union:
        return any(_fits(one, value, is_exact) for one in arguments)
    if is_exact and type(value) not in _PLAIN:
        return False
    if kind is Literal:
        return value in arguments
    if isinstance(value, str) and not value.isascii() and _has_surrogate_pair(value):
        return False
    if isinstance(value, int) and value.bit_length() > _SHORT_INT_BITS:
        digits = sys.get_int_max_str_digits()
        if digits and abs(value) >= 10**digits:
            return False
    if kind is float:
        return isinstance(value, int) or (isinstance(value, float) and math.isfinite(value))
    if not isinstance(value, kind):
        return False
    item = arguments[-1] if arguments else Any
    if kind is dict:
        return all(
            _is_key(key, is_exact) and _fits(item, it, is_exact) for key, it in value.items()
        )
    return kind is not list or all(_fits(item, one, is_exact) for one in value)


def _is_key(key: Any, is_exact: bool) -> bool:
    is_text = type(key) is str if is_exact else isinstance(key, str)
    return is_text and (key.isascii() or not _has_surrogate_pair(key))


def _has_surrogate_pair(text: str) -> bool:
    try:
        # This is faster than the search.
        text.encode()
    except UnicodeEncodeError:
        return bool(_SURROGATE_PAIR.search(text))
    return False


class _Plain:
    is_plain = True
    members = Members({})

    def __init__(self, annotation: Any) -> None:
        self._annotation = annotation

    @cached_property
    def classes(self) -> Classes:
        return Classes({}, _converter_of_class)

    def write(self, value: Any, *, may_drop_keys: bool = False) -> Written:
        if self._fits(value, is_exact=True):
            return Written(value, value, value)
        return Written(value, value, json.loads(dumps(self.from_json(value))))

    def from_json(self, value: Any) -> Any:
        if self._fits(value, is_exact=False):
            return value
        raise TypeError(f"must be {_name(self._annotation)}: found {_shown(value)}")

    def _fits(self, value: Any, *, is_exact: bool) -> bool:
        try:
            return _fits(self._annotation, value, is_exact)
        except RecursionError:
            raise TypeError("must not contain itself, or be nested so deeply") from None

    def unknown_fields(self, value: Any) -> list[str]:
        return []


class _Pydantic:
    """Writes the JSON of pydantic. Only a value that would not arrive gets the extended form."""

    is_plain = False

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

    def write(self, value: Any, *, may_drop_keys: bool = False) -> Written:
        try:
            checked = self._adapter.validate_python(value, strict=True)
        except ValueError as error:
            raise self._refusal(value, error) from None
        dropped = self._names_without_field(value)
        if not dropped or _is_same(value, checked):
            return self._form_of(checked)
        if not may_drop_keys:
            raise TypeError(f"must be {self._name}, which has no key {dropped[0]!r}")
        return self._form_of(checked)._replace(is_filtered=True)

    def _form_of(self, checked: Any) -> Written:
        forms: list[Written] = []
        refusals: list[TypeError] = []
        for form in (self._usual_form, self._extended_form):
            try:
                forms.append(form(checked))
                if _is_same(checked, forms[-1].arrived):
                    return forms[-1]
                change = f"{_shown(checked)} would become {_shown(forms[-1].arrived)}"
                refusals.append(TypeError(f"must stay the same in JSON, but {change}"))
            except _REFUSALS as error:
                refusals.append(self._refusal(checked, error))
        for written in forms:
            if self._differs_only_in_class(written):
                return written
        raise refusals[0]

    def _usual_form(self, value: Any) -> Written:
        text = self._adapter.dump_json(value, by_alias=True, round_trip=True, warnings="error")
        arrived = self._adapter.validate_json(text)
        return Written(_DECODER.decode(text.decode()), value, arrived)

    def _extended_form(self, value: Any) -> Written:
        written = self._extended_writer.to_python(
            value, mode="json", by_alias=True, round_trip=True, warnings="error"
        )
        written = unquoted(written)
        return Written(written, value, self.from_json(json.loads(dumps(written))))

    def _differs_only_in_class(self, written: Written) -> bool:
        """As in `date | str`. A value that the JSON hides, such as a secret, is not carried."""
        differences = Differences(self.classes, may_replace=False)
        with suppress(*_REFUSALS):
            differences.between(written.checked, written.arrived)
            return not differences.lost
        return False

    def from_json(self, value: Any) -> Any:
        try:
            return self._adapter.validate_json(json.dumps(value))
        except ValueError as error:
            with suppress(*_REFUSALS):
                text = _ENCODER.encode(value)
                if _SURROGATE.search(text):
                    # The parser of pydantic refuses it.
                    return self._extended_reader.validate_python(value, strict=False)
                return self._extended_reader.validate_json(text)
            raise self._refusal(value, error) from None

    def unknown_fields(self, value: Any) -> list[str]:
        names = self._names_without_field(value)
        if not names:
            return names
        with suppress(Exception):
            # A validator can take them, as after a field was renamed.
            names = KnownFields(self._adapter.core_schema, runs_validators=True).unknown_in(value)
        with suppress(Exception):
            # This runs all kinds of validators.
            self._adapter.validate_json(json.dumps(value), extra="forbid")
            return []
        with suppress(Exception):
            # A serializer of this version can write them.
            own = self._names_without_field(self.write(self.from_json(value)).json)
            return [name for name in names if name not in own]
        return names

    def _names_without_field(self, value: Any) -> list[str]:
        try:
            return self._fields.unknown_in(value)
        except Exception:
            # `from_json` reports JSON that is too deep, or a class that is not fully defined.
            return []

    @cached_property
    def members(self) -> Members:
        return Members(dict(self._adapter.core_schema))

    @cached_property
    def classes(self) -> Classes:
        return Classes(dict(self._adapter.core_schema), _converter_of_class)

    @cached_property
    def _fields(self) -> KnownFields:
        return KnownFields(self._adapter.core_schema)

    @cached_property
    def _extended_writer(self) -> Any:
        from pydantic_core import SchemaSerializer

        return self._extended(SchemaSerializer)

    @cached_property
    def _extended_reader(self) -> Any:
        from pydantic_core import SchemaValidator

        return self._extended(SchemaValidator)

    def _extended(self, build: Any) -> Any:
        # With what is prebuilt, a model would keep its own schema.
        return build(extended(dict(self._adapter.core_schema)), _use_prebuilt=False)

    def _refusal(self, value: Any, error: Any) -> TypeError:
        # Only the errors of a validation have a list.
        problems = error.errors() if hasattr(error, "errors") else []
        places = (": ".join([*map(str, one["loc"]), one["msg"]]) for one in problems)
        reasons = "; ".join(places) or str(error)
        return TypeError(f"must be {self._name}: found {_shown(value)} ({reasons})")


@lru_cache(_CACHED_CONVERTERS)
def _converter_of_class(kind: type) -> Converter:
    return _Pydantic(kind)


def _refuse_constant(name: str) -> None:
    raise ValueError(f"JSON has no {name}")


_DECODER = json.JSONDecoder(parse_constant=_refuse_constant)


def _is_same(given: Any, arrived: Any) -> bool:
    """Like ``==``, also for dataclasses without it. A `Sequence` can arrive as a list."""
    if isinstance(given, list | tuple | deque) and isinstance(arrived, list | tuple | deque):
        return len(given) == len(arrived) and all(map(_is_same, given, arrived, strict=True))
    if isinstance(given, MAPPINGS) and isinstance(arrived, MAPPINGS):
        same = (_is_same(value, arrived[key]) for key, value in given.items())
        return given.keys() == arrived.keys() and all(same)
    if dataclasses.is_dataclass(given) or hasattr(given, "__pydantic_fields_set__"):
        return type(given) is type(arrived) and _is_same(_fields_of(given), _fields_of(arrived))
    if isinstance(given, datetime) and (offset := given.utcoffset()) is not None:
        # A time that a zone repeats or skips is never equal to one of another zone.
        return bool(given == arrived or given.replace(tzinfo=timezone(offset)) == arrived)
    return bool(given == arrived)


def _fields_of(value: Any) -> dict[str, Any]:
    if dataclasses.is_dataclass(value):
        return {field.name: getattr(value, field.name, None) for field in dataclasses.fields(value)}
    return dict(value)
