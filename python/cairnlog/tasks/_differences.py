"""Finds what the JSON of a value does not show, as the steps that restore it."""

import math
from collections import defaultdict, deque
from collections.abc import Generator, Iterable, Mapping
from contextlib import contextmanager, suppress
from datetime import datetime, time, timedelta, timezone
from decimal import Decimal
from enum import Enum
from types import BuiltinMethodType, FunctionType, MethodType, NoneType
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
    name_of,
)
from ._schemas import MAPPINGS
from ._steps import Restorer, Steps, is_alike, items_of, keys_of, runs_of

_SIMPLE = frozenset([NoneType, bool, int, str, bytes])
_QUARTERS = [timedelta(days=days) for days in (-273, -182, -91, 91, 182, 273)]
_FUNCTIONS: tuple[type, ...] = (FunctionType, MethodType, BuiltinMethodType)
_MISSING = object()


class Differences:
    """Compares a given value with what has become of it. Changes neither."""

    def __init__(self, classes: Classes, *, may_replace: bool = True) -> None:
        self.lost: list[Any] = []
        """The parts that no step restores."""
        self._classes = classes
        # Whether a step may hold a value, which the JSON then lacks.
        self._may_replace = may_replace
        self._is_validation = False
        self._is_in_attribute = False
        # What has become of the records that are being compared, by their ids.
        self._open: dict[int, Any] = {}

    def before_validation(self, given: Any, checked: Any) -> Steps:
        """A value that lacks the class of its annotation, as a dict for a model, stays converted.
        Keys that the annotation lacks stay dropped."""
        self._is_validation = True
        try:
            return self.between(given, checked)
        finally:
            self._is_validation = False

    def between(self, given: Any, arrived: Any) -> Steps:
        kind = type(given)
        if given is arrived or (kind in _SIMPLE and kind is type(arrived) and given == arrived):
            return []
        if id(given) in self._open:
            if self._open[id(given)] is not arrived:
                self.lost.append(given)
            return []
        if self._is_validation and not _is_of_class(given, arrived):
            return []
        if kind is not type(arrived):
            steps = self._of_other_class(given, arrived)
        elif (steps := self._of_content(given, arrived)) is not None:
            steps += self._of_state(given, arrived)
        if steps is None and self._may_replace:
            steps = self._replacement(given)
        if steps is None:
            self.lost.append(given)
        return steps or []

    def _of_other_class(self, given: Any, arrived: Any) -> Steps | None:
        kind, base = type(given), base_of(type(given))
        to_base = (
            [] if type(arrived) is base else [["class", type(arrived).__name__, name_of(base)]]
        )
        is_read_again = bool(to_base) and not is_alike(base, arrived)
        if is_read_again:
            arrived = self._read(base, arrived)
        content = None if arrived is _MISSING else self._of_content(given, arrived)
        if content is None:
            return None
        steps = to_base + content if is_read_again else content + to_base
        if kind is base and not is_alike(base, arrived):
            return steps + self._of_state(given, arrived)
        made = self._made_like(given, arrived, content)
        if made is _MISSING:
            self.lost.append(given)
            return steps
        count = len(self.lost)
        state = self._of_state(given, made)
        if kind is base:
            return steps + state
        # An object without its attributes would be broken.
        is_whole = len(self.lost) == count
        return [*steps, ["subclass", base.__name__, name_of(kind)], *state] if is_whole else steps

    def _read(self, kind: type, arrived: Any) -> Any:
        if arrived is not None and self._classes.find(name_of(kind)) is kind:
            with suppress(TypeError, ValueError):
                return self._classes.read(kind, arrived)
        return _MISSING

    def _made_like(self, given: Any, arrived: Any, content: Steps) -> Any:
        """What the steps for the class will make."""
        # A class of the program can raise anything.
        with suppress(Exception):
            if isinstance(given, (*MAPPINGS, *ARRAYS)):
                plain = dict(given.items()) if isinstance(given, MAPPINGS) else list(given)
            else:
                plain = Restorer(self._classes).restored(arrived, content)
            made = instance_of(type(given), plain)
            if made == given:
                return made
        return _MISSING

    def _of_content(self, given: Any, arrived: Any) -> Steps | None:
        """Returns None if they are different values."""
        if isinstance(given, ARRAYS):
            return self._of_items(given, arrived)
        if isinstance(given, MAPPINGS):
            return self._of_entries(given, arrived)
        if isinstance(given, datetime | time):
            return self._of_time(given, arrived)
        if is_record(given):
            return []
        if isinstance(given, float | Decimal):
            # Equal numbers can differ in their sign or their digits.
            shown = base_of(type(given)).__repr__
            return [] if shown(given) == shown(arrived) else None
        # The constructor of a record makes its own function, lock or connection.
        if self._is_in_attribute and isinstance(given, _FUNCTIONS):
            owners = (getattr(it, "__self__", None) for it in (given, arrived))
            return [] if _is_same_function(given, arrived) and not self.between(*owners) else None
        kind: Any = type(given)
        has_no_value = kind.__eq__ is object.__eq__ and not isinstance(given, Enum)
        return [] if (self._is_in_attribute and has_no_value) or _is_equal(given, arrived) else None

    def _of_items(self, given: Any, arrived: Any) -> Steps | None:
        if len(given) != len(arrived):
            return None
        if isinstance(arrived, SETS):
            if not isinstance(given, SETS):
                return None
            arrived = items_of(arrived)
            given = _matched(items_of(given), arrived)
        each = list(map(self.between, given, arrived, strict=True))
        return [["items", runs_of(each)]] if any(each) else []

    def _of_entries(self, given: Mapping[Any, Any], arrived: Mapping[Any, Any]) -> Steps | None:
        entries = list(given.items())
        if self._is_validation and given.keys() > arrived.keys():
            entries = [entry for entry in entries if entry[0] in arrived]
        if len(entries) != len(arrived):
            return None
        # The key that has arrived for each given one.
        partners = _matched(list(arrived), [key for key, _ in entries])
        by_partner, keys = dict(zip(partners, entries, strict=True)), keys_of(arrived)
        of_keys, of_values = [], []
        for key in keys:
            of_keys.append(self.between(by_partner[key][0], key))
            of_values.append(self.between(by_partner[key][1], arrived[key]))
        order = []
        if partners != list(arrived):
            order = list(map({key: place for place, key in enumerate(keys)}.get, partners))
        if not (order or any(of_keys) or any(of_values)):
            return []
        return [["entries", runs_of(of_keys), runs_of(of_values), order]]

    def _of_time(self, given: Any, arrived: Any) -> Steps | None:
        is_same_zone = type(given.tzinfo) is type(arrived.tzinfo) and given.tzinfo == arrived.tzinfo
        if given.utcoffset() != arrived.utcoffset() or given.fold < arrived.fold:
            return None
        if given.replace(tzinfo=None) != arrived.replace(tzinfo=None):
            return None
        steps: Steps = [["fold"]] if given.fold > arrived.fold else []
        if is_same_zone and given.tzname() == arrived.tzname():
            return steps
        if zone := _zone_step(given):
            return [zone, *steps]
        self.lost.append(given.tzinfo)
        return steps

    def _of_state(self, given: Any, arrived: Any) -> Steps:
        """What is no part of the content. Both have the same class."""
        steps: Steps = []
        if isinstance(given, deque) and given.maxlen != arrived.maxlen:
            steps.append(["maxlen", given.maxlen])
        elif isinstance(given, defaultdict):
            steps += self._of_factory(given.default_factory, arrived.default_factory)
        elif hasattr(type(given), "__pydantic_fields_set__"):
            names = given.__pydantic_fields_set__
            if unset := arrived.__pydantic_fields_set__ - names:
                steps.append(["unset", *sorted(unset)])
            if only_given := names - arrived.__pydantic_fields_set__:
                steps.append(["set", *sorted(only_given)])
        if has_attributes(given) and (each := self._of_attributes(given, arrived)):
            steps.append(["attributes", each])
        return steps

    def _of_factory(self, given: Any, arrived: Any) -> Steps:
        if given is arrived or (self._is_in_attribute and _is_same_function(given, arrived)):
            return []
        if given is None or (
            isinstance(given, type) and self._classes.find(name_of(given)) is given
        ):
            return [["factory", given and name_of(given)]]
        self.lost.append(given)
        return []

    def _of_attributes(self, given: Any, arrived: Any) -> dict[str, Steps]:
        self._open[id(given)] = arrived
        fields, others, each = field_names(given), attributes_of(arrived), {}
        for name, value in attributes_of(given).items():
            compare = self.between if name in fields else self._of_attribute
            each[name] = compare(value, others.get(name, _MISSING))
        del self._open[id(given)]
        return {name: steps for name, steps in each.items() if steps}

    def _of_attribute(self, given: Any, arrived: Any) -> Steps:
        """One that is no field gets a new value, because the constructor can share its own."""
        with self._in_attribute():
            steps = self.between(given, arrived)
        if not steps or steps[0][0] == "is":
            return steps
        if (replacement := self._replacement(given)) is None:
            self.lost.append(given)
        return replacement or []

    @contextmanager
    def _in_attribute(self) -> Generator[None]:
        """For an attribute that is no field, or a value that no JSON has."""
        before = self._may_replace, self._is_in_attribute, self._is_validation
        self._may_replace, self._is_in_attribute, self._is_validation = True, True, False
        try:
            yield
        finally:
            self._may_replace, self._is_in_attribute, self._is_validation = before

    def _replacement(self, given: Any) -> Steps | None:
        """Steps that hold the whole value."""
        plain = self._outline_of(given)
        if plain is _MISSING:
            return None
        count = len(self.lost)
        with self._in_attribute():
            is_plain = type(given) is type(plain)
            steps = (self._of_content if is_plain else self._of_other_class)(given, plain)
        return [["is", plain], *steps] if steps is not None and len(self.lost) == count else None

    def _outline_of(self, given: Any) -> Any:
        """The JSON of a value, in which None stands for parts that need their own steps."""
        if isinstance(given, ARRAYS):
            return [it if _is_json(it) else None for it in given]
        if isinstance(given, MAPPINGS):
            has_names = all(type(key) is str for key in given)
            keys = given if has_names else map(str, range(len(given)))
            return dict(zip(keys, self._outline_of(list(given.values())), strict=True))
        if _is_json(given):
            return given
        base = base_of(type(given))
        if self._classes.find(name_of(base)) is base:
            with suppress(TypeError):
                return self._classes.write(given)
        return _MISSING


def _is_json(value: Any) -> bool:
    return (
        math.isfinite(value) if type(value) is float else type(value) in (NoneType, bool, int, str)
    )


def _is_equal(given: Any, arrived: Any) -> bool:
    with suppress(TypeError, ValueError):
        answer = given == arrived
        # An array compares each of its items.
        return bool(answer.all(axis=None) if hasattr(answer, "all") else answer)
    return False


def _is_same_function(given: Any, arrived: Any) -> bool:
    """Apart from its object and the variables that it encloses."""
    if not isinstance(given, _FUNCTIONS) or type(given) is not type(arrived):
        return False
    names = ("__qualname__", "__code__")
    return all(getattr(given, it, None) == getattr(arrived, it, None) for it in names)


def _is_of_class(given: Any, checked: Any) -> bool:
    return isinstance(given, int | float | Decimal if type(checked) is float else type(checked))


def _matched(values: list[Any], others: Iterable[Any]) -> list[Any]:
    """For each of the others, the equal value. The values without one follow in their order."""
    left = {value: value for value in values}
    found = [left.pop(other, _MISSING) for other in others]
    rest = iter(left.values())
    return [next(rest) if it is _MISSING else it for it in found]


def _zone_step(moment: Any) -> list[Any] | None:
    zone = moment.tzinfo
    if type(zone) is timezone:
        # This has the name only if the zone was given one.
        return ["offset", *zone.__getinitargs__()[1:]]  # type: ignore[attr-defined]
    # A zone of dateutil knows only its file.
    key = getattr(zone, "key", None) or getattr(zone, "_filename", "").rpartition("zoneinfo/")[2]
    with suppress(LookupError, ValueError):
        if key and moment.replace(tzinfo=ZoneInfo(key)).utcoffset() == moment.utcoffset():
            return ["zone", key]
    if moment.utcoffset() is None or _changes_its_offset(moment):
        return None
    with suppress(NotImplementedError):
        return ["offset", *filter(None, [moment.tzname()])]
    return ["offset"]


def _changes_its_offset(moment: datetime | time) -> bool:
    for step in _QUARTERS:
        with suppress(OverflowError):
            if isinstance(moment, datetime) and (moment + step).utcoffset() != moment.utcoffset():
                return True
    return False
