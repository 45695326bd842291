"""What a job says of its call beside the arguments, so that another version can repeat that call.

This is in three properties. A job of another language has none. One of 0.5.0 has only the first,
and one of 0.6.0 the first two.
"""

import json
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from .._native import MessageView
from ._members import Place
from ._packing import as_blanks, packed, text_in_blanks, unpacked
from ._steps import Steps

_FORM = "TASK_CALL"
_DETAILS = "TASK_ARGUMENTS"
_STEPS = "TASK_VALUES"
_MAX_STEPS_BYTES = 4096
"""The properties of a message are limited. Beyond this, the steps follow the body."""
_AFTER_BODY = "body"
KEYWORD = "**"
"""Begins the name under which an argument of the `**` parameter has its steps."""


@dataclass
class Form:
    """How the caller has passed the arguments."""

    skipped: int
    """The number of first parameters that are left to a decorator."""
    by_position: list[str]


@dataclass
class Details:
    """What the JSON of the arguments does not show."""

    rest: str = ""
    """The name of the `*` parameter, if it has got arguments."""
    keywords: str = ""
    """The same for the `**` parameter."""
    converted: list[str] = field(default_factory=list)
    """The arguments whose JSON is not their value."""
    unfilled: list[str] = field(default_factory=list)
    """The parameters after those that were passed by position. If a decorator passes arguments
    first, the values belong to later parameters than their names say."""
    likely_shift: int = 0
    """By how many parameters, as far as the annotations tell."""
    members: dict[str, list[Place]] = field(default_factory=dict)
    """The members of enums in each argument of a job of 0.6.0."""


@dataclass
class Sent:
    """The call of a job."""

    values: dict[str, Any]
    """The JSON of each argument."""
    form: Form | None = None
    details: Details | None = None
    steps: dict[str, Steps] = field(default_factory=dict)
    """For each argument that needs some."""
    unknown: list[str] | None = None
    """The names that the worker lacks, once it has looked for them."""

    @classmethod
    def of(cls, values: dict[str, Any], message: MessageView) -> Sent:
        sent = cls(values)
        skipped, *by_position = (message.property(_FORM) or "").split(" ")
        if skipped.isdecimal():
            sent.form = Form(int(skipped), by_position)
        if text := message.property(_DETAILS):
            with suppress(ValueError, AttributeError):
                given, known = json.loads(text), Details.__dataclass_fields__
                sent.details = Details(**{name: it for name, it in given.items() if name in known})
        if text := message.property(_STEPS):
            sent.steps = unpacked(
                text_in_blanks(message.content()) if text == _AFTER_BODY else text
            )
            if not isinstance(sent.steps, dict):
                raise ValueError(f"its property {_STEPS} cannot be read")
        return sent

    def beside_json(self) -> tuple[bytes, dict[str, str]]:
        """The end of the body, and the properties."""
        end, properties = b"", {}
        if self.form:
            properties[_FORM] = " ".join([str(self.form.skipped), *self.form.by_position])
        if self.details:
            given = {name: value for name, value in vars(self.details).items() if value}
            properties[_DETAILS] = json.dumps(given, separators=(",", ":"))
        if self.steps:
            properties[_STEPS] = packed(self.steps)
            if len(properties[_STEPS]) > _MAX_STEPS_BYTES:
                end, properties[_STEPS] = as_blanks(properties[_STEPS]), _AFTER_BODY
        return end, properties

    def move_steps(self, old: str, new: str) -> None:
        if old in self.steps:
            self.steps[new] = self.steps.pop(old)

    def rename(self, names: dict[str, str]) -> None:
        def new(name: str) -> str:
            return names.get(name, name)

        self.values = {new(name): value for name, value in self.values.items()}
        self.steps = {new(name): steps for name, steps in self.steps.items()}
        if self.form:
            self.form.by_position = list(map(new, self.form.by_position))
        if self.details:
            self.details.members = {new(name): it for name, it in self.details.members.items()}
