"""Gives the arguments of a job the names that they have in the worker's version of its function."""

from inspect import Parameter
from typing import Any, Protocol

from ._sent import KEYWORD, Details, Form, Sent

POSITIONAL = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
_NAMED = (Parameter.POSITIONAL_OR_KEYWORD, Parameter.KEYWORD_ONLY)


class Function(Protocol):
    """The worker's version."""

    parameters: dict[str, Parameter]
    is_decorated: bool

    def takes(self, name: str, value: Any) -> bool:
        """Whether it has this parameter, and the JSON fits its annotation."""

    def converts(self, name: str) -> bool:
        """Whether the annotation of a parameter turns JSON into other values."""

    def may_be_supplied(self, name: str) -> bool:
        """Whether a parameter is missing, or has no annotation that JSON can hold."""


def name_of_kind(function: Function, kind: object) -> str | None:
    return next((name for name, it in function.parameters.items() if it.kind is kind), None)


def fit(sent: Sent, function: Function) -> None:
    """Changes nothing in a job of the same version. Names that stay unknown are not dropped."""
    if sent.form and sent.form.by_position:
        _shift(sent, sent.form, function)
    rest = name_of_kind(function, Parameter.VAR_POSITIONAL)
    if rest and sent.details and sent.details.rest not in function.parameters:
        sent.rename({sent.details.rest: rest})
    _fit_keywords(sent, function)


def _shift(sent: Sent, form: Form, function: Function) -> None:
    """The caller cannot know whether a decorator passes its arguments first or by name. So the
    values that it has passed by position may belong to later parameters."""
    own, count = list(function.parameters), len(form.by_position)
    if not sent.values.keys() >= set(form.by_position):
        return
    if sent.details:
        unfilled = sent.details.unfilled
    elif function.is_decorated:
        later = own[form.skipped + count :]
        unfilled = [it for it in later if function.parameters[it].kind in POSITIONAL]
        unfilled = [name for name in unfilled if name not in sent.values]
    else:
        return
    if not unfilled:
        return
    names = [*form.by_position, *unfilled]
    values = [sent.values[name] for name in form.by_position]

    def can_be_first(names: list[str]) -> bool:
        places = enumerate(names, form.skipped)
        stay = all(own.index(name) == place for place, name in places if name in own)
        return stay and all(map(function.may_be_supplied, names))

    readings = {
        shift: names[shift : shift + count]
        for shift in range(len(unfilled) + 1)
        if can_be_first(names[:shift])
        and all(map(function.takes, names[shift : shift + count], values, strict=False))
    }
    if not readings:
        return
    # Each reading that is in place gives the direct call.
    in_place = [
        shift for shift, it in readings.items() if own[form.skipped + shift :][:count] == it
    ]
    likely = sent.details.likely_shift if sent.details else 0
    if not all(function.parameters[it].kind in POSITIONAL for it in readings.get(likely, ())):
        likely = 0
    if 0 in in_place or likely not in readings:
        likely = min(in_place or readings)
    shift = min(in_place) if likely in in_place else likely
    sent.rename(dict(zip(form.by_position, readings[shift], strict=True)))
    if shift not in in_place and len(readings) > 1:
        # By name, a wrong reading fails. By position, it would run with wrong values.
        form.by_position = []
    else:
        form.skipped += shift


def _fit_keywords(sent: Sent, function: Function) -> None:
    """Moves arguments between the `**` parameter and the parameters with a name."""
    parameters = function.parameters
    own = name_of_kind(function, Parameter.VAR_KEYWORD)
    given = sent.details.keywords if sent.details else ""
    source = given if given and given not in parameters else own
    if source is None or not isinstance(sent.values.get(source, {}), dict):
        return
    values = dict(sent.values)
    keywords = dict(values.pop(source, {}))
    for name, value in list(keywords.items()):
        has_parameter = name in parameters and parameters[name].kind in _NAMED
        if has_parameter and source == own and _arrives_by_itself(name, value, sent, function):
            continue
        if name not in values and (has_parameter or (own is None and name not in parameters)):
            values[name] = keywords.pop(name)
            sent.move_steps(KEYWORD + name, name)
    if own and not _may_be_renamed(values.keys() | keywords.keys(), sent, function):
        unknown = [it for it in values if it not in parameters and it not in keywords]
        taken = [it for it in unknown if _is_keyword(it, values[it], sent, function.converts(own))]
        keywords = {name: values.pop(name) for name in taken} | keywords
        for name in taken:
            sent.move_steps(name, KEYWORD + name)
    if keywords:
        values[own or source] = keywords
    sent.values = values


def _arrives_by_itself(name: str, value: Any, sent: Sent, function: Function) -> bool:
    """Whether the call gives a keyword of the `**` parameter to the parameter of its name. Its
    annotation then refuses nothing that the direct call takes."""
    own = name_of_kind(function, Parameter.VAR_KEYWORD) or ""
    parameter = function.parameters[name]
    is_named = parameter.kind is Parameter.KEYWORD_ONLY and parameter.default is not parameter.empty
    needs_annotation = sent.details and own in sent.details.converted and not function.converts(own)
    can_stay = function.takes(own, {name: value}) and not needs_annotation
    return (is_named or function.is_decorated) and can_stay


def _may_be_renamed(given: set[str], sent: Sent, function: Function) -> bool:
    """Whether an unknown name may be the old one of a parameter that has got no argument."""
    missing = [it for name, it in function.parameters.items() if name not in given]
    if sent.form is None and any(it.kind in POSITIONAL for it in missing):
        # The job does not say what was passed by position.
        return True
    required = (it for it in missing if it.default is it.empty)
    return not function.is_decorated and any(it.kind in (*POSITIONAL, *_NAMED) for it in required)


def _is_keyword(name: str, value: Any, sent: Sent, is_converted: bool) -> bool:
    """Whether the direct call would give the `**` parameter this argument, with this value."""
    if sent.form and name in sent.form.by_position:
        return False
    if sent.details is None and isinstance(value, dict | list):
        # It can be the `*` or `**` parameter of the caller.
        return False
    details = sent.details or Details()
    return name != details.rest and (is_converted or name not in details.converted)
