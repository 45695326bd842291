"""Stores the steps of a value beside its JSON, where a reader in another language ignores them.

A result has no properties, and those of a job are limited. But blanks may follow any JSON. So they
can hold the steps, with a space for each bit 0 and a tab for each bit 1.
"""

import base64
import json
import zlib
from typing import Any

_BLANKS = b" \t"
_TO_BLANKS = bytes.maketrans(b"01", _BLANKS)
_TO_BITS = bytes.maketrans(_BLANKS, b"01")
_MAX_READABLE_BYTES = 256
_COMPRESSED = "z"


def packed(steps: Any) -> str:
    """JSON in ASCII, or for a long one `z` and its zlib in Base64."""
    text = json.dumps(steps, separators=(",", ":"))
    if len(text) <= _MAX_READABLE_BYTES:
        return text
    return _COMPRESSED + base64.b64encode(zlib.compress(text.encode())).decode()


def unpacked(text: str) -> Any:
    """Returns None for text that `packed` has not written."""
    try:
        if text.startswith(_COMPRESSED):
            return json.loads(zlib.decompress(base64.b64decode(text[1:], validate=True)))
        return json.loads(text)
    except ValueError, zlib.error:
        return None


def as_blanks(text: str) -> bytes:
    bits = format(int.from_bytes(text.encode()), f"0{8 * len(text)}b")
    return bits.encode().translate(_TO_BLANKS)


def without_blanks(content: bytes) -> bytes:
    return content.rstrip(_BLANKS)


def text_in_blanks(content: bytes) -> str:
    """Is empty if the content does not end in the blanks of `as_blanks`."""
    blanks = content[len(without_blanks(content)) :]
    if not blanks or len(blanks) % 8:
        return ""
    return int(blanks.translate(_TO_BITS), 2).to_bytes(len(blanks) // 8).decode(errors="replace")
