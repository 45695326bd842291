"""The body of a job is a JSON object with the arguments of its function, by their names."""

from __future__ import annotations

import inspect
import json
from collections import OrderedDict
from collections.abc import AsyncGenerator, Awaitable, Callable, Generator, Iterator
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from functools import cached_property
from inspect import Parameter
from itertools import takewhile
from types import GenericAlias, NoneType, SimpleNamespace
from typing import Any, NamedTuple, get_type_hints

from .._native import MessageView
from ._values import Converter, converter_for, dumps

_RESULT = "return"
_POSITIONAL = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
_LAZY = (Generator, AsyncGenerator, Awaitable, Future, map, filter, zip)
_MAX_REASON_BYTES = 300
_FORM = "TASK_CALL"
"""For a decorated function: how many first parameters the call has left to the decorator, and the
names of the arguments that it has passed by position."""
_NOT_STORED = b"not stored: "
"""Begins the reason that stands in place of a result. No JSON begins like this."""

Arguments = tuple[tuple[Any, ...], dict[str, Any]]


class Call(NamedTuple):
    """The arguments of one enqueue."""

    given: Arguments
    bound: inspect.BoundArguments
    skipped: int = 0
    """The number of first parameters that are left to a decorator."""

    def with_defaults(self) -> Arguments:
        self.bound.apply_defaults()
        return self.bound.args, self.bound.kwargs


def _is_unfinished(value: object) -> bool:
    """Whether a returned value stands for work that may never be done. A job will be done."""
    module = type(value).__module__
    is_lazy = isinstance(value, _LAZY) or module == "itertools"
    return is_lazy and not module.startswith("cairnlog.tasks.")


class Signature:
    """Converts the arguments and the result of one function. Its errors name the task.

    A decorator may supply any argument. So behind one, only the given arguments are checked."""

    def __init__(self, task: str, function: Callable[..., object]) -> None:
        self._task = task
        self._function = function
        self.is_decorated = hasattr(function, "__wrapped__")
        self._outer = inspect.signature(function, follow_wrapped=False)
        self._signature = inspect.signature(function)
        self._converters: dict[str, Converter] = {}

    def _annotation(self, name: str, default: object) -> Any:
        """It can name a class that is defined after the function."""
        if name not in self._function.__annotations__:
            return default
        alone = SimpleNamespace(
            __annotations__={name: self._function.__annotations__[name]},
            __type_params__=getattr(self._function, "__type_params__", ()),
            __wrapped__=self._function,
        )
        try:
            return get_type_hints(alone, include_extras=True)[name]
        except NameError as error:
            what = f"its annotations must exist at run time: {error}"
            raise TypeError(f"task {self._task}: {what}") from None

    def _converter(self, name: str) -> Converter:
        if name not in self._converters:
            annotation = self._annotation(name, Any)
            if self._kind(name) is Parameter.VAR_POSITIONAL:
                annotation = GenericAlias(list, annotation)
            elif self._kind(name) is Parameter.VAR_KEYWORD:
                annotation = GenericAlias(dict, (str, annotation))
            with self._naming(name):
                self._converters[name] = converter_for(annotation)
        return self._converters[name]

    def _kind(self, name: str) -> object:
        parameter = self._signature.parameters.get(name)
        return parameter and parameter.kind

    @contextmanager
    def _naming(self, name: str) -> Iterator[None]:
        try:
            yield
        except TypeError as error:
            subject = "the result" if name == _RESULT else f"the argument {name}"
            raise TypeError(f"task {self._task}: {subject} {error}") from error.__cause__

    def check(self) -> None:
        """Raises TypeError if an annotation cannot be converted."""
        for name in [*(() if self.is_decorated else self._signature.parameters), _RESULT]:
            self._converter(name)

    def bind(self, arguments: tuple[Any, ...], named: dict[str, Any]) -> Call:
        bind = self._signature.bind_partial if self.is_decorated else self._signature.bind
        try:
            call = Call((arguments, named), bind(*arguments, **named))
        except TypeError as error:
            raise TypeError(f"task {self._task}: {error}") from None
        return self._fitting(call) if self.is_decorated and arguments else call

    def _fitting(self, call: Call) -> Call:
        """A decorator can pass its arguments first. This looks for the parameters whose annotations
        fit the given ones. A worker repeats the call in its form, whichever these are."""
        arguments, named = call.given
        parameters = list(self._signature.parameters.values())
        required = [it for it in parameters if it.default is it.empty and it.kind in _POSITIONAL]
        missing = sum(it.name not in call.bound.arguments for it in required)
        untyped = len(list(takewhile(self._has_no_json_type, required)))
        if not (missing or untyped):
            return call
        for skipped in range(max(missing, untyped) + 1):
            with suppress(TypeError):
                rest = inspect.Signature(parameters[skipped:])
                shifted = Call(call.given, rest.bind_partial(*arguments, **named), skipped)
                self.body_of(shifted)
                return shifted
        return call

    def _has_no_json_type(self, parameter: Parameter) -> bool:
        with suppress(TypeError):
            self._converter(parameter.name)
            return parameter.annotation is parameter.empty
        return True

    def properties_of(self, call: Call) -> dict[str, str]:
        if not self.is_decorated:
            return {}
        by_position = call.bound.signature.bind_partial(*call.given[0]).arguments
        return {_FORM: " ".join([str(call.skipped), *by_position])}

    def body_of(self, call: Call) -> bytes:
        """Leaves out the defaults, so that those of the worker count."""
        body = {}
        for name, value in call.bound.arguments.items():
            converter = self._converter(name)
            is_rest = self._kind(name) is Parameter.VAR_POSITIONAL
            with self._naming(name):
                body[name] = converter.to_json(list(value) if is_rest else value)
        return dumps(body)

    def parse(self, message: MessageView) -> dict[str, Any]:
        """The JSON of each argument of a job."""
        try:
            given = json.loads(message.content())
        except ValueError as error:
            raise TypeError(f"task {self._task}: the job must be JSON: {error}") from None
        if not isinstance(given, dict):
            raise TypeError(f"task {self._task}: the job must be a JSON object of arguments")
        return given

    def unknown_in(self, given: dict[str, Any]) -> list[str]:
        """Describes the arguments and fields of a job that this version of the function lacks."""
        unknown = []
        for name, value in given.items():
            if name in self._signature.parameters:
                fields = self._converter(name).unknown_fields(value)
                unknown += [f"field {field!r} of the argument {name}" for field in fields]
            else:
                unknown.append(f"argument {name!r}")
        return unknown

    def call_in(self, given: dict[str, Any], message: MessageView) -> Arguments:
        call = inspect.BoundArguments(self._signature, OrderedDict())
        for name, value in given.items():
            if name not in self._signature.parameters:
                raise TypeError(f"task {self._task}: this worker knows no argument {name!r}")
            converter = self._converter(name)
            with self._naming(name):
                call.arguments[name] = converter.from_json(value)
        if self.is_decorated:
            with suppress(TypeError):
                arguments, named = self._in_form(call, message.property(_FORM) or "")
                self._outer.bind(*arguments, **named)
                return arguments, named
        call.apply_defaults()
        if len(call.arguments) == len(self._signature.parameters):
            return call.args, call.kwargs
        return self.bind(call.args, call.kwargs).given

    def _in_form(self, call: inspect.BoundArguments, form: str) -> Arguments:
        """The arguments as the caller has passed them, unless the parameters have moved since."""
        skipped, *by_position = form.split(" ")
        if not skipped.isdecimal():
            return call.args, call.kwargs
        if list(self._signature.parameters)[int(skipped) :][: len(by_position)] != by_position:
            return call.args, call.kwargs
        arguments: list[Any] = []
        named: dict[str, Any] = {}
        for name, value in call.arguments.items():
            if name in by_position:
                arguments += value if self._kind(name) is Parameter.VAR_POSITIONAL else [value]
            else:
                named |= value if self._kind(name) is Parameter.VAR_KEYWORD else {name: value}
        return tuple(arguments), named

    @cached_property
    def has_result(self) -> bool:
        """Whether the annotation says so. Otherwise None is not stored."""
        return self._annotation(_RESULT, NoneType) is not NoneType

    def result_of(self, value: Any) -> bytes | None:
        if value is None and not self.has_result:
            return None
        converter = self._converter(_RESULT)
        try:
            with self._naming(_RESULT):
                return dumps(converter.to_json(value))
        except (TypeError, ValueError, RecursionError) as error:
            if _is_unfinished(value):
                raise
            return self.in_place_of_result(error)

    def in_place_of_result(self, error: Exception) -> bytes:
        """Raises the error if the function has promised its result by an annotation."""
        if _RESULT in self._function.__annotations__:
            raise error
        return _NOT_STORED + str(error).encode(errors="replace")[:_MAX_REASON_BYTES]

    def value_in(self, result: bytes | None) -> Any:
        if result is not None and result.startswith(_NOT_STORED):
            reason = result.decode(errors="replace")
            raise TypeError(f"the job has finished, but its result was {reason}")
        converter = self._converter(_RESULT)
        with self._naming(_RESULT):
            try:
                value = None if result is None else json.loads(result)
            except ValueError as error:
                raise TypeError(f"must be JSON: {error}") from None
            return converter.from_json(value)
