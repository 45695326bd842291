"""The body of a job is a JSON object with the arguments of its function, by their names."""

from __future__ import annotations

import inspect
import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cached_property
from types import GenericAlias, NoneType
from typing import Any, get_type_hints

from ._values import Converter, converter_for, dumps

_RESULT = "return"


class Signature:
    """Converts the arguments and the result of one function. Its errors name the task."""

    def __init__(self, task: str, function: Callable[..., object]) -> None:
        self._task = task
        self._function = function
        self._signature = inspect.signature(function)

    @cached_property
    def _annotations(self) -> dict[str, Any]:
        """They can name classes that are defined after the function."""
        try:
            return get_type_hints(self._function, include_extras=True)
        except NameError as error:
            what = f"its annotations must exist at run time: {error}"
            raise TypeError(f"task {self._task}: {what}") from None

    @cached_property
    def _converters(self) -> dict[str, Converter]:
        converters = {}
        for name in [*self._signature.parameters, _RESULT]:
            annotation = self._annotations.get(name, Any)
            parameter = self._signature.parameters.get(name)
            if parameter and parameter.kind is parameter.VAR_POSITIONAL:
                annotation = GenericAlias(list, annotation)
            elif parameter and parameter.kind is parameter.VAR_KEYWORD:
                annotation = GenericAlias(dict, (str, annotation))
            with self._naming(name):
                converters[name] = converter_for(annotation)
        return converters

    @contextmanager
    def _naming(self, name: str) -> Iterator[None]:
        try:
            yield
        except TypeError as error:
            subject = "the result" if name == _RESULT else f"the argument {name}"
            raise TypeError(f"task {self._task}: {subject} {error}") from error.__cause__

    def check(self) -> None:
        """Raises TypeError if an annotation cannot be converted."""
        _ = self._converters

    def bind(self, arguments: tuple[Any, ...], named: dict[str, Any]) -> inspect.BoundArguments:
        try:
            return self._signature.bind(*arguments, **named)
        except TypeError as error:
            raise TypeError(f"task {self._task}: {error}") from None

    def body_of(self, call: inspect.BoundArguments) -> bytes:
        """Leaves out the defaults, so that those of the worker count."""
        converters = self._converters
        body = {}
        for name, value in call.arguments.items():
            is_rest = self._signature.parameters[name].kind is inspect.Parameter.VAR_POSITIONAL
            with self._naming(name):
                body[name] = converters[name].to_json(list(value) if is_rest else value)
        return dumps(body)

    def call_in(self, body: bytes) -> inspect.BoundArguments:
        converters = self._converters
        try:
            given = json.loads(body)
        except ValueError as error:
            raise TypeError(f"task {self._task}: the job must be JSON: {error}") from None
        if not isinstance(given, dict):
            raise TypeError(f"task {self._task}: the job must be a JSON object of arguments")
        call = self._signature.bind_partial()
        for name, value in given.items():
            if name not in self._signature.parameters:
                raise TypeError(f"task {self._task}: this worker knows no argument {name!r}")
            with self._naming(name):
                call.arguments[name] = converters[name].from_json(value)
        call.apply_defaults()
        return self.bind(call.args, call.kwargs)

    @property
    def has_result(self) -> bool:
        """Whether the annotation says so. Otherwise None is not stored."""
        return self._annotations.get(_RESULT, NoneType) is not NoneType

    def result_of(self, value: Any) -> bytes | None:
        if value is None and not self.has_result:
            return None
        converter = self._converters[_RESULT]
        with self._naming(_RESULT):
            return dumps(converter.to_json(value))

    def value_in(self, result: bytes | None) -> Any:
        converter = self._converters[_RESULT]
        with self._naming(_RESULT):
            try:
                value = None if result is None else json.loads(result)
            except ValueError as error:
                raise TypeError(f"must be JSON: {error}") from None
            return converter.from_json(value)
