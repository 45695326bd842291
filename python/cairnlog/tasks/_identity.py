"""What makes two definitions the same task.

They are the same if they have the same code, bound to the same values: by a closure, a decorator,
a default, a method's object or a `partial`. If their module has run again, as in a reload or the
import of a running script, code and values are new. Then the names of the functions must agree.
"""

import inspect
import os
import sys
import zlib
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import islice
from types import CodeType, FrameType, FunctionType, MethodType
from typing import Any

from ._schemas import MAPPINGS

_CONSTANTS = (str, bytes, int, float, bool, type(None))
# How much of a bound object counts for a mark.
_MARK_DEPTH = 2
_MARK_WIDTH = 32


@dataclass(frozen=True)
class ModuleRun:
    """One execution of the top level of a module."""

    name: str
    code: CodeType
    is_interactive: bool
    """In a console or a notebook, each input is a run."""

    @classmethod
    def of_caller(cls) -> ModuleRun | None:
        frame: FrameType | None = sys._getframe()
        while frame and frame.f_code.co_name != "<module>":
            frame = frame.f_back
        if frame is None:
            return None
        names, code = frame.f_globals, frame.f_code
        is_interactive = "__file__" not in names or code.co_filename.startswith("<")
        return cls(names.get("__name__", ""), code, is_interactive)

    def repeats(self, other: ModuleRun) -> bool:
        is_same_module = self.name == other.name or _file_of(self.code) == _file_of(other.code)
        return is_same_module and self.code is not other.code


class Identity:
    """A function, as it was when it became a task."""

    def __init__(self, function: Callable[..., object]) -> None:
        self.run = ModuleRun.of_caller()
        self.name = f"{function.__module__}.{function.__qualname__}"
        self._parts = list(_parts_of(function, set()))
        self._names = [it.co_qualname for it in self._parts if type(it) is CodeType]
        inner = inspect.unwrap(function)
        code = getattr(inner, "__code__", None)
        self._place = (_file_of(code), function.__qualname__) if code else None
        is_bound = inspect.ismethod(inner) or "<" in function.__qualname__
        self.mark = _mark_of(self._parts) if is_bound else None
        """Tells functions with one name apart, also in other processes."""

    def has_name_of(self, other: Identity) -> bool:
        """A script has two names as a module, but one file."""
        return self.name == other.name or (self._place is not None and self._place == other._place)

    def is_same(self, other: Identity) -> bool:
        own, others = self._parts, other._parts
        return len(own) == len(others) and all(map(_is_same_part, own, others, strict=True))

    def is_of_another_run(self, other: Identity) -> bool:
        if not (self.run and other.run and self.run.repeats(other.run)):
            return False
        return self.mark == other.mark or not other.run.is_interactive

    def is_defined_again_by(self, other: Identity) -> bool:
        return self.is_of_another_run(other) and self._names == other._names


def _file_of(code: CodeType) -> str:
    return os.path.realpath(code.co_filename)


def _parts_of(value: Any, seen: set[int]) -> Iterator[object]:
    """The code and the bound values of a function, and of the functions among these."""
    # `isinstance` would evaluate a lazy proxy.
    bound: list[object] = []
    if type(value) is FunctionType:
        yield value.__code__
        bound += [*(value.__defaults__ or ()), *(value.__kwdefaults__ or {}).values()]
        for cell in value.__closure__ or ():
            # The variable may not be assigned yet.
            with suppress(ValueError):
                bound.append(cell.cell_contents)
    elif type(value) is MethodType:
        bound += [value.__func__, value.__self__]
    elif type(value) is partial:
        bound += [value.func, *value.args, *value.keywords, *value.keywords.values()]
    elif type(value) is tuple:
        bound += value
    else:
        yield value
    if id(value) not in seen:
        seen.add(id(value))
        for one in bound:
            yield from _parts_of(one, seen)


def _is_same_part(one: object, other: object) -> bool:
    return one is other or (type(one) is type(other) and type(one) in _CONSTANTS and one == other)


def _mark_of(parts: list[object]) -> str:
    text = " ".join(_text_of(part, _MARK_DEPTH) for part in parts)
    return f"{zlib.crc32(text.encode()):08x}"


def _text_of(value: Any, depth: int) -> str:
    """Describes a value without its address, and without running any of its code."""
    kind = type(value)
    if kind in _CONSTANTS:
        return hex(value) if kind is int else ascii(value)
    if kind is CodeType:
        return ascii(value.co_qualname)
    if kind is FunctionType or issubclass(kind, type):
        return ascii(value.__qualname__)
    inner: Any = value if kind in (*MAPPINGS, list, tuple) else ()
    with suppress(AttributeError):
        inner = object.__getattribute__(value, "__dict__")
    first = list(islice(inner.values() if type(inner) in MAPPINGS else inner, _MARK_WIDTH))
    return " ".join([ascii(kind.__qualname__), *(_text_of(it, depth - 1) for it in first if depth)])
