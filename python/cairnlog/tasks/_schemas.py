"""Reads and extends the core schemas of pydantic."""

import json
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from copy import deepcopy
from datetime import datetime, time
from enum import Enum
from functools import cached_property
from itertools import chain, repeat
from typing import Any

Schema = dict[str, Any]
MAPPINGS = (dict, frozendict)
# Marks a name in quotes, in which pydantic cannot replace a lone surrogate.
_QUOTED = "\0quoted\0"
_RECORDS = ("model-fields", "dataclass-args", "typed-dict")
_DICTS = ("dict", "frozendict")
_ARRAYS = ("list", "set", "frozenset", "deque", "generator", "tuple")
_SEQUENCES = (list, tuple, deque)
_FIELDS = ("model-field", "dataclass-field", "typed-dict-field")
_WRAPPED = ("schema", "json_schema", "lax_schema")
_CHILDREN = (
    *_WRAPPED,
    *("python_schema", "strict_schema", "items_schema", "keys_schema", "values_schema"),
    *("fields", "choices", "steps", "definitions"),
)


def classes_in(schema: Any) -> Iterator[type]:
    """The records, named tuples and enums, and the classes that a schema only checks."""
    if isinstance(schema, dict):
        if isinstance(schema.get("type"), str):
            members = (type(it) for it in schema.get("expected", ()) if isinstance(it, Enum))
            named = (schema.get("cls"), schema.get("function"), *members)
            yield from (it for it in named if isinstance(it, type))
            schema = [schema.get(name) for name in (*_CHILDREN, "arguments_schema")]
        else:
            schema = list(schema.values())
    if isinstance(schema, list | tuple):
        for part in schema:
            yield from classes_in(part)


class KnownFields:
    """Compares JSON, or the dicts in a given value, with the fields of a schema."""

    def __init__(self, schema: Schema, *, runs_validators: bool = False) -> None:
        """With `runs_validators`, those that get only the input can rename or drop its fields."""
        self._schema = schema
        self._runs_validators = runs_validators
        self._definitions = {one["ref"]: one for one in schema.get("definitions", ())}

    def unknown_in(self, value: Any) -> list[str]:
        return sorted(self._compare(self._schema, value)[1])

    def _compare(self, schema: Schema, value: Any, extra: bool = False) -> tuple[int, set[str]]:
        """Returns how many parts do not fit, which decides in a union, and the unknown names."""
        kind = schema.get("type")
        if kind == "literal":
            return value not in [getattr(it, "value", it) for it in schema["expected"]], set()
        if not isinstance(value, (*MAPPINGS, *_SEQUENCES)) or kind == "any":
            return 0, set()
        if kind == "definition-ref":
            return self._compare(self._definitions[schema["schema_ref"]], value)
        if choices := schema.get("choices"):
            choices = choices.values() if isinstance(choices, dict) else choices
            each = (self._compare(it[0] if isinstance(it, tuple) else it, value) for it in choices)
            return min(each, key=lambda found: (found[0], len(found[1])))
        extra = extra or bool(schema.get("config", {}).get("extra_fields_behavior"))
        if kind == "model" and "serialization" in schema:
            # Its JSON need not have the names of its fields.
            return 0, set()
        if self._runs_validators and kind == "function-before":
            with suppress(Exception):
                value = schema["function"]["function"](deepcopy(value))
        for name in (*_WRAPPED, "arguments_schema"):
            if isinstance(schema.get(name), dict):
                return self._compare(schema[name], value, extra)
        if kind in _RECORDS and isinstance(value, dict):
            return self._compare_record(schema, value, extra)
        if "values_schema" in schema and isinstance(value, MAPPINGS):
            return _sum([self._compare(schema["values_schema"], it) for it in value.values()])
        items = schema.get("items_schema") or schema.get("arguments_schema") or schema.get("fields")
        if items and kind not in _RECORDS and isinstance(value, _SEQUENCES):
            items = items if isinstance(items, list) else [items]
            return _sum(
                list(map(self._compare, chain(items, repeat(items[-1])), value, strict=False))
            )
        return kind not in (*_DICTS, *_ARRAYS), set()

    def _compare_record(self, schema: Schema, value: Any, extra: bool) -> tuple[int, set[str]]:
        fields = schema["fields"]
        named = fields if isinstance(fields, dict) else {one["name"]: one for one in fields}
        unknown, found = set(value), []
        for name, field in named.items():
            paths = [*_paths_of(field), [name], [field.get("serialization_alias", name)]]
            unknown.difference_update(path[0] for path in paths)
            path = next((path for path in paths if path[0] in value), None)
            if path and len(path) == 1:
                found.append(self._compare(field["schema"], value[path[0]]))
            elif not path and field.get("required", True) and field["schema"]["type"] != "default":
                found.append((1, set()))
        for computed in schema.get("computed_fields") or ():
            unknown.discard(computed.get("alias", computed["property_name"]))
        is_declared = extra or schema.get("extra_behavior") in ("allow", "forbid")
        return _sum(found if is_declared else [*found, (0, unknown)])


def _sum(found: list[tuple[int, set[str]]]) -> tuple[int, set[str]]:
    return sum(count for count, _ in found), {name for _, names in found for name in names}


def _paths_of(field: Schema) -> list[list[Any]]:
    alias = field.get("validation_alias")
    if not alias:
        return []
    return [[alias]] if isinstance(alias, str) else alias if type(alias[0]) is list else [alias]


class Choices:
    """The types that one place in a value can have, without their unions and wrappers."""

    def __init__(self, schemas: Iterable[Schema], definitions: dict[str, Schema]) -> None:
        self._definitions = definitions
        self._types = [one for schema in schemas for one in self._types_in(schema)]
        self._fields: dict[str, Choices] = {}

    @classmethod
    def of(cls, schema: Schema) -> Choices:
        return cls([schema], {one["ref"]: one for one in schema.get("definitions", ())})

    def _types_in(self, schema: Schema) -> Iterator[Schema]:
        wrapped = (schema.get(name) for name in (*_WRAPPED, "arguments_schema"))
        if "schema_ref" in schema:
            yield from self._types_in(self._definitions.get(schema["schema_ref"], {}))
        elif schema.get("root_model"):
            yield {"type": "model-fields", "fields": {"root": schema["schema"]}}
        elif choices := schema.get("choices"):
            for it in choices.values() if isinstance(choices, dict) else choices:
                yield from self._types_in(it[0] if isinstance(it, tuple) else it)
        elif inner := next((it for it in wrapped if isinstance(it, dict)), None):
            yield from self._types_in(inner)
        else:
            yield schema

    def _part(self, name: str) -> Choices:
        return Choices((it[name] for it in self._types if name in it), self._definitions)

    @cached_property
    def enums(self) -> dict[str, type[Enum]]:
        """By their names. Empty if there is no other type, from which a member must be told."""
        literals = (type(value) for it in self._types for value in it.get("expected", ()))
        classes = [*(it["cls"] for it in self._types if it.get("type") == "enum"), *literals]
        is_union = len(self._types) > 1
        return {it.__qualname__: it for it in classes if is_union and issubclass(it, Enum)}

    @cached_property
    def keys(self) -> Choices:
        return self._part("keys_schema")

    @cached_property
    def values(self) -> Choices:
        return self._part("values_schema")

    @cached_property
    def items(self) -> list[Choices]:
        """For the first items of an array. The last one is also for all further items."""
        names = ("items_schema", "arguments_schema", "fields")
        arrays = (it for it in self._types if it.get("type") not in _RECORDS)
        found = (it[name] for it in arrays for name in names if it.get(name))
        lists = [it if isinstance(it, list) else [it] for it in found]
        return [
            Choices((it[min(index, len(it) - 1)] for it in lists), self._definitions)
            for index in range(max(map(len, lists), default=1))
        ]

    @cached_property
    def _records(self) -> list[dict[str, Schema]]:
        fields = (it["fields"] for it in self._types if it.get("type") in _RECORDS)
        return [it if isinstance(it, dict) else {one["name"]: one for one in it} for it in fields]

    @cached_property
    def field_names(self) -> set[str]:
        return {name for record in self._records for name in record}

    def field(self, name: str) -> Choices:
        if name not in self._fields:
            found = (record[name] for record in self._records if name in record)
            self._fields[name] = Choices(found, self._definitions)
        return self._fields[name]


def extended(schema: Any) -> Any:
    """A copy with a form for values that pydantic cannot write, or cannot read again."""
    if isinstance(schema, list | tuple):
        return type(schema)(map(extended, schema))
    if not isinstance(schema, dict):
        return schema
    kind = schema.get("type")
    if not isinstance(kind, str):
        return {name: extended(one) for name, one in schema.items()}
    key_kind = schema.get("keys_schema", {}).get("type")
    # A Sequence has a schema of its own for writing.
    parts = (*_CHILDREN, "serialization")
    schema = {name: extended(one) if name in parts else one for name, one in schema.items()}
    if kind in _FIELDS:
        schema.pop("serialization_alias", None)
        if names := [path[0] for path in _paths_of(schema) if len(path) == 1]:
            schema["serialization_alias"] = names[0]
    elif kind == "bytes":
        return _converted(schema, _bytes_in, _text_of)
    elif kind in ("datetime", "time"):
        # pydantic drops the seconds of an offset.
        of: Any = datetime if kind == "datetime" else time
        return _converted(schema, _reader_of(of), lambda value, _: of.isoformat(value))
    elif kind == "enum" and any(type(it.value) not in (int, str) for it in schema["members"]):
        return _by_name(schema)
    elif kind in _DICTS and key_kind not in (None, "any"):
        return _with_json_keys(schema, key_kind)
    return schema


def _by_name(schema: Schema) -> Schema:
    """An enum whose values JSON may not have, such as tuples."""
    members = schema["cls"].__members__
    reference = {"ref": schema.pop("ref")} if "ref" in schema else {}

    def read(value: Any) -> Any:
        return members.get(value, value) if isinstance(value, str) else value

    return {**_converted(schema, read, lambda member, _: member.name), **reference}


def _text_of(value: bytes, _: object) -> str:
    return bytes.decode(value, errors="surrogateescape")


def _bytes_in(value: Any) -> Any:
    return value.encode(errors="surrogateescape") if isinstance(value, str) else value


def _reader_of(kind: Any) -> Callable[[Any], Any]:
    def read(value: Any) -> Any:
        with suppress(TypeError, ValueError):
            return kind.fromisoformat(value)
        return value

    return read


def unquoted(value: Any) -> Any:
    """Completes the JSON that an extended schema has written."""
    if isinstance(value, dict):
        return {
            json.loads(key[len(_QUOTED) :]) if key.startswith(_QUOTED) else key: unquoted(one)
            for key, one in value.items()
        }
    return list(map(unquoted, value)) if isinstance(value, list) else value


def _with_json_keys(schema: Schema, key_kind: str) -> Schema:
    """The name of each member is the JSON of its key, which can be a tuple or None."""
    items = [schema["keys_schema"], schema.get("values_schema", {"type": "any"})]
    pairs = {"type": "list", "items_schema": {"type": "tuple", "items_schema": items}}

    # The reader of pydantic accepts any name as text or bytes, so these get no quotes.
    is_text = key_kind in ("str", "bytes")
    mark = _QUOTED if is_text else ""

    def write(value: Any, usual: Callable[[Any], Any]) -> Any:
        entries = frozendict.items(value) if isinstance(value, frozendict) else dict.items(value)
        return {mark + json.dumps(key): one for key, one in usual(list(entries))}

    keys = _before(items[0], lambda key: json.loads(key) if isinstance(key, str) else key)
    writer = {"type": "function-wrap", "function": write, "schema": pairs}
    return {**schema, "keys_schema": items[0] if is_text else keys, "serialization": writer}


def _before(schema: Schema, read: Callable[[Any], Any]) -> Schema:
    function = {"type": "no-info", "function": read}
    return {"type": "function-before", "function": function, "schema": schema}


def _converted(schema: Schema, read: Callable[[Any], Any], write: Callable[..., Any]) -> Schema:
    if "serialization" in schema or "ref" in schema:
        return schema
    return {**_before(schema, read), "serialization": {"type": "function-wrap", "function": write}}
