"""The bytes of a body that is neither text nor plain bytes."""

import json
import re
from collections.abc import Mapping
from typing import Any, final

lazy from ._native import Message

# The format of a buffer has the name of each field between colons.
_FIELD_NAME = re.compile(":[^:]*:")


class _Encoder(json.JSONEncoder):
    """Takes any mapping, because type checkers know a ``TypedDict`` only as a mapping."""

    def default(self, o: Any) -> Any:
        try:
            # A program may have replaced this method.
            return super().default(o)
        except TypeError:
            if isinstance(o, Mapping):
                return dict(o)
            raise


_JSON = _Encoder(ensure_ascii=False, allow_nan=False, separators=(",", ":"))


@final
class EncodedItems(bytes):
    """The result of ``encode_batch``, with the topic and the other fields of all its messages."""

    shared: Message


def bytes_of(body: Any, may_repeat_names: bool) -> bytes:
    """Returns the bytes of a buffer in the order of ``tobytes``, or a mapping or list as JSON."""
    if not isinstance(body, dict | list) and (buffer := _as_buffer(body)) is not None:
        if _holds_objects(buffer):
            raise TypeError(
                f"must hold no Python objects: this {type(body).__name__} has only their addresses"
            )
        copied: bytes = buffer.tobytes()
        return copied
    if isinstance(body, dict | list | Mapping):
        text = _JSON.encode(body)
        if may_repeat_names:
            json.loads(text, object_pairs_hook=_refuse_repeated_names)
        return text.encode()
    kind = type(body).__name__
    raise TypeError(f"must be text, bytes, another buffer, or a dict or list, not {kind}")


def _refuse_repeated_names(pairs: list[tuple[str, object]]) -> None:
    names: set[str] = set()
    for name, _ in pairs:
        if name in names:
            raise ValueError(f"two keys of a mapping both become {name!r} in JSON")
        names.add(name)


def _as_buffer(body: Any) -> Any:
    """A memoryview, or an array of numpy that can have none. None if the body is no buffer."""
    try:
        return memoryview(body)
    except TypeError:
        return None
    except ValueError, BufferError:
        # The formats of buffers have no letter for numpy's dates.
        return body if hasattr(body, "dtype") and hasattr(body, "tobytes") else None


def _holds_objects(buffer: Any) -> bool:
    """Asks the owner of the memory, because a memoryview can have been cast to another format."""
    owner = buffer
    while isinstance(owner, memoryview):
        owner = owner.obj
    if hasattr(dtype := getattr(owner, "dtype", None), "hasobject"):
        return bool(dtype.hasobject)  # type: ignore[union-attr]
    if any(base.__module__ == "_ctypes" for base in type(owner).__mro__):
        return _has_py_object(type(owner))
    # The owner is no buffer if the memory comes from a method `__buffer__`, or from code in C.
    view = _as_buffer(owner)
    return "O" in _FIELD_NAME.sub("", getattr(view, "format", buffer.format))


def _has_py_object(kind: type) -> bool:
    """Searches a type of ``ctypes``. Its format leaves out unions and the fields of its bases."""
    element = getattr(kind, "_type_", None)
    if hasattr(kind, "_length_") and isinstance(element, type):
        return _has_py_object(element)
    fields = (field for base in kind.__mro__ for field in vars(base).get("_fields_", ()))
    return element == "O" or any(_has_py_object(field[1]) for field in fields)
