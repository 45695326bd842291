"""The body of a job is a JSON object with the arguments of its function, by their names."""

import inspect
import json
from annotationlib import Format, get_annotations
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
from ..errors import JobDeadError
from ..status import Status
from ._fitting import POSITIONAL, fit, name_of_kind
from ._packing import as_blanks, packed, text_in_blanks, unpacked, without_blanks
from ._sent import KEYWORD, Details, Form, Sent
from ._steps import Steps
from ._values import Converter, Written, converter_for, dumps, restored, steps_for

_RESULT = "return"
_LAZY = (Generator, AsyncGenerator, Awaitable, Future, map, filter, zip)
_MAX_REASON_BYTES = 300
_NOT_STORED = b"not stored: "
"""Begins the reason that stands in place of a result. No JSON begins like this."""
_END_OF_REASON = b" [cairnlog.Tasks]"
"""By this, `cairnlog result` tells such a reason from the result of another program."""

Arguments = tuple[tuple[Any, ...], dict[str, Any]]


class _NotStoredError(JobDeadError, TypeError):
    """The job is finished, but the value that its function has returned could not be stored."""


class Call(NamedTuple):
    """The arguments of one enqueue."""

    given: Arguments
    bound: inspect.BoundArguments
    skipped: int = 0
    """The number of first parameters that are left to a decorator."""

    def with_defaults(self) -> Arguments:
        self.bound.apply_defaults()
        return self.bound.args, self.bound.kwargs


def signature_of(
    function: Callable[..., object], *, follow_wrapped: bool = True
) -> inspect.Signature:
    """The annotations can name classes that do not exist yet."""
    lenient = Format.FORWARDREF
    return inspect.signature(function, follow_wrapped=follow_wrapped, annotation_format=lenient)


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
        self._outer = signature_of(function, follow_wrapped=False)
        self._signature = signature_of(function)
        self.parameters = dict(self._signature.parameters)
        self._rest = name_of_kind(self, Parameter.VAR_POSITIONAL)
        self._keywords = name_of_kind(self, Parameter.VAR_KEYWORD)
        self._converters: dict[str, Converter] = {}

    def _annotations(self) -> dict[str, Any]:
        """They can name a class that is defined after the function, or only for type checkers."""
        return get_annotations(self._function, format=Format.FORWARDREF)

    def _annotation(self, name: str, default: object) -> Any:
        annotations = self._annotations()
        if name not in annotations:
            return default
        alone = SimpleNamespace(
            __annotations__={name: annotations[name]},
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
        parameter = self.parameters.get(name)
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
        for name in [*(() if self.is_decorated else self.parameters), _RESULT]:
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
        parameters = list(self.parameters.values())
        required = [it for it in parameters if it.default is it.empty and it.kind in POSITIONAL]
        missing = sum(it.name not in call.bound.arguments for it in required)
        untyped = len(list(takewhile(self._has_no_json_type, required)))
        if not (missing or untyped):
            return call
        for skipped in range(max(missing, untyped) + 1):
            with suppress(TypeError):
                rest = inspect.Signature(parameters[skipped:])
                shifted = Call(call.given, rest.bind_partial(*arguments, **named), skipped)
                self._sent_for(shifted)
                return shifted
        return call

    def _has_no_json_type(self, parameter: Parameter) -> bool:
        with suppress(TypeError):
            self._converter(parameter.name)
            return parameter.annotation is parameter.empty
        return True

    def takes(self, name: str, value: Any) -> bool:
        with suppress(TypeError):
            if name in self.parameters:
                self._converter(name).from_json(value)
                return True
        return False

    def converts(self, name: str) -> bool:
        return not self._converter(name).is_plain

    def may_be_supplied(self, name: str) -> bool:
        return name not in self.parameters or self._has_no_json_type(self.parameters[name])

    def job_of(self, call: Call) -> tuple[bytes, dict[str, str]]:
        """The body and the properties."""
        sent = self._sent_for(call)
        if self.is_decorated or self._keywords:
            by_position = call.bound.signature.bind_partial(*call.given[0]).arguments
            sent.form = Form(call.skipped, list(by_position))
        sent.details = self._details_of(call, sent)
        end, properties = sent.beside_json()
        return dumps(sent.values) + end, properties

    def _sent_for(self, call: Call) -> Sent:
        """Leaves out the defaults, so that those of the worker count."""
        sent = Sent({})
        for name, given in call.bound.arguments.items():
            converter, value = self._converter(name), list(given) if name == self._rest else given
            with self._naming(name):
                written = converter.write(value)
                sent.values[name] = written.json
                if written.arrived is not value:
                    sent.steps |= self._steps_of(name, value, written)
        return sent

    def _steps_of(self, name: str, value: Any, written: Written) -> dict[str, Steps]:
        """Each keyword has its own, because another version can have a parameter for it."""
        parts = {name: (value, written)}
        if name == self._keywords:
            parts = {
                KEYWORD + key: (it, Written(None, written.checked[key], written.arrived[key]))
                for key, it in value.items()
            }
        converter = self._converter(name)
        each = {key: steps_for(*part, converter, may_lose=False) for key, part in parts.items()}
        return {key: steps for key, steps in each.items() if steps}

    def _details_of(self, call: Call, sent: Sent) -> Details | None:
        """Returns None if the JSON says all."""
        details, is_needed = Details(), False
        for name, value in call.bound.arguments.items():
            written, converter = sent.values[name], self._converter(name)
            is_needed |= isinstance(written, dict | list)
            if name == self._rest:
                details.rest = name
            elif name == self._keywords:
                details.keywords = name
            if not converter.is_plain:
                is_needed = True
                if type(written) is not type(value) or written != value:
                    details.converted.append(name)
        if self.is_decorated and sent.form and sent.form.by_position:
            self._describe_unfilled(sent.form, sent.values, details)
        return details if is_needed or details.unfilled else None

    def _describe_unfilled(self, form: Form, values: dict[str, Any], details: Details) -> None:
        parameters = list(self.parameters.values())[form.skipped :]
        later = parameters[len(form.by_position) :]
        unfilled = list(
            takewhile(lambda it: it.kind in POSITIONAL and it.name not in values, later)
        )
        missing = [it for it in unfilled if it.default is it.empty]
        if self._has_no_json_type(parameters[0]):
            details.unfilled = [it.name for it in unfilled]
        is_first_untyped = all(map(self._has_no_json_type, parameters[: len(missing)]))
        if is_first_untyped and not any(map(self._has_no_json_type, missing)):
            details.likely_shift = len(missing)

    def parse(self, message: MessageView) -> Sent:
        """The JSON of each argument of a job, by its name in this version of the function."""
        try:
            given = json.loads(message.content())
        except ValueError as error:
            raise TypeError(f"task {self._task}: the job must be JSON: {error}") from None
        if not isinstance(given, dict):
            raise TypeError(f"task {self._task}: the job must be a JSON object of arguments")
        try:
            sent = Sent.of(given, message)
        except ValueError as error:
            raise TypeError(f"task {self._task}: the job is damaged: {error}") from None
        if self._keywords or sent.form or not self.parameters.keys() >= given.keys():
            fit(sent, self)
        return sent

    def unknown_in(self, sent: Sent) -> list[str]:
        """Describes the arguments and fields of a job that this version of the function lacks."""
        if sent.unknown is not None:
            return sent.unknown
        unknown = []
        for name, value in sent.values.items():
            if name in self.parameters:
                fields = self._converter(name).unknown_fields(value)
                unknown += [f"field {field!r} of the argument {name}" for field in fields]
            else:
                unknown.append(f"argument {name!r}")
        sent.unknown = unknown
        return unknown

    def call_in(self, sent: Sent) -> Arguments:
        if unknown := self.unknown_in(sent):
            raise TypeError(f"task {self._task}: this worker knows no {unknown[0]}")
        call = inspect.BoundArguments(self._signature, OrderedDict())
        for name in sent.values:
            call.arguments[name] = self._argument_in(sent, name)
        if self.is_decorated:
            with suppress(TypeError):
                arguments, named = self._in_form(call, sent.form)
                self._outer.bind(*arguments, **named)
                return arguments, named
        call.apply_defaults()
        if len(call.arguments) == len(self.parameters):
            return call.args, call.kwargs
        return self.bind(call.args, call.kwargs).given

    def _argument_in(self, sent: Sent, name: str) -> Any:
        converter = self._converter(name)
        with self._naming(name):
            value = converter.from_json(sent.values[name])
            if sent.details and name in sent.details.members:
                return converter.members.restored(value, sent.details.members[name])
            if sent.steps and name == self._keywords:
                each = {key: sent.steps.get(KEYWORD + key, []) for key in value}
                return {key: restored(value[key], it, converter) for key, it in each.items()}
            return restored(value, sent.steps[name], converter) if name in sent.steps else value

    def _in_form(self, call: inspect.BoundArguments, form: Form | None) -> Arguments:
        """The arguments as the caller has passed them, unless the parameters have moved since."""
        if form is None:
            return call.args, call.kwargs
        if list(self.parameters)[form.skipped :][: len(form.by_position)] != form.by_position:
            return call.args, call.kwargs
        arguments: list[Any] = []
        named: dict[str, Any] = {}
        for name, value in call.arguments.items():
            if name in form.by_position:
                arguments += value if name == self._rest else [value]
            else:
                named |= value if name == self._keywords else {name: value}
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
                written = converter.write(value, may_drop_keys=True)
                result = dumps(written.json)
        except (TypeError, ValueError, RecursionError) as error:
            if _is_unfinished(value):
                raise
            return self._reason_for(error)
        # The work is done, so a result that lacks a detail is better than none.
        with suppress(ValueError, RecursionError):
            if steps := steps_for(value, written, converter, may_lose=True):
                return result + as_blanks(packed(steps))
        return result

    def in_place_of(self, result: bytes, refusal: Exception) -> bytes:
        """A smaller result for one that the store has refused: its JSON alone, or the reason."""
        if result.startswith(_NOT_STORED):
            raise refusal
        alone = without_blanks(result)
        return alone if alone != result else self._reason_for(refusal)

    def _reason_for(self, error: Exception) -> bytes:
        """Raises the error if the function has promised its result by an annotation."""
        if _RESULT in self._annotations():
            raise error
        reason = str(error).encode(errors="replace")[:_MAX_REASON_BYTES]
        return _NOT_STORED + reason + _END_OF_REASON

    def value_in(self, result: bytes | None) -> Any:
        if result is not None and result.startswith(_NOT_STORED):
            reason = result.removesuffix(_END_OF_REASON).decode(errors="replace")
            text = f"the job has finished, but its result was {reason}"
            raise _NotStoredError(text, status=Status.JOB_DEAD)
        converter = self._converter(_RESULT)
        with self._naming(_RESULT):
            try:
                value = None if result is None else json.loads(result)
            except ValueError as error:
                raise TypeError(f"must be JSON: {error}") from None
            value = converter.from_json(value)
            text = text_in_blanks(result or b"")
            steps = unpacked(text) if text else None
            return restored(value, steps, converter) if isinstance(steps, list) else value
