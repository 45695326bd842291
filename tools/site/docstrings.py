"""Adapts the Python package for mkdocstrings, which expects Markdown in docstrings."""

import re
from typing import Any

import griffe

ROLE = re.compile(r":(?:attr|class|data|exc|func|meth|mod):`~?([^`]+)`")
DOCTEST = re.compile(r"^>>> .*(?:\n.+)*", re.MULTILINE)
# A line of a list of arguments, with the lines that continue it.
ARGUMENT = re.compile(r"^  (\w+(?:, \w+)*): (.*(?:\n {4,}\S.*)*)", re.MULTILINE)
DELEGATION = re.compile(r"(?:in_thread|_iterator)\(([\w.]+)")


def as_item(argument: re.Match[str]) -> str:
    return f"\n* `{argument[1]}`: {' '.join(argument[2].split())}\n"


class Docstrings(griffe.Extension):
    def on_instance(self, *, obj: griffe.Object, **_: Any) -> None:
        if obj.docstring:
            text = ROLE.sub(r"`\1`", obj.docstring.value)
            text = re.sub(r"::$", ":", text, flags=re.MULTILINE)
            text = ARGUMENT.sub(as_item, text)
            obj.docstring.value = DOCTEST.sub(r"```pycon\n\g<0>\n```", text)

    def on_attribute_instance(self, *, attr: griffe.Attribute, **_: Any) -> None:
        """Describes the methods of cairnlog.aio that get their help only at run time."""
        if not attr.docstring and (found := DELEGATION.match(str(attr.value))):
            attr.docstring = griffe.Docstring(f"Like [`{found[1]}`][cairnlog.{found[1]}].")
            attr.value = None
            attr.labels.clear()

    def on_class_members(self, *, cls: griffe.Class, **_: Any) -> None:
        """Adds the methods that a stub has only as overloads, which would otherwise be missing."""
        for name, overloads in cls.overloads.items():
            if overloads and name not in cls.members:
                method = next((one for one in overloads if one.docstring), overloads[0])
                method.overloads = overloads
                cls.set_member(name, method)
