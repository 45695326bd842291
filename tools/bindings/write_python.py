"""Writes the methods and the result classes of Python, their stubs, and the methods for asyncio.

SPDX-License-Identifier: Apache-2.0
"""

import re

from kinds import DURATION, Argument, Call, Field, Record, fill
from layout import Files, comment, fitting, paragraphs, replace_part, rust, wrap
from records import RECORDS
from stub import docstring
from table import CALLS

STUB = "python/cairnlog/_native.pyi"
#: Clippy allows so many beside `self` and `py`.
MAX_PLAIN_ARGUMENTS = 5
EXCEPTIONS = {
    "UNSUPPORTED": "UnsupportedError",
    "INVALID_ARGUMENT": "InvalidArgumentError",
    "NO_SUCH_TRANSACTION": "TransactionError",
    "OFFSET_OUT_OF_RANGE": "OffsetError",
    "STORE_LOCKED": "LockedError",
}


def write(files: Files) -> None:
    names = ", ".join(record.name for record in RECORDS)
    added = "".join(f"module.add_class::<{record.name}>()?;\n" for record in RECORDS)
    files["python/src/results.rs"] = rust(
        "The classes of results.",
        f"""use std::collections::HashMap;
use std::hash::{{Hash, Hasher}};
use std::path::PathBuf;

use pyo3::prelude::*;

use crate::job_state::JobState;
use crate::restorer::{{Restore, restorers}};
use crate::time::Moment;
use crate::view::MessageView;

pub(crate) const RESTORERS: &[(&str, Restore)] = restorers![{names}];

pub(crate) fn add_classes(module: &Bound<'_, PyModule>) -> PyResult<()> {{
{added}Ok(())
}}

"""
        + "\n".join(map(result_class, RECORDS)),
    )
    calls = [call for call in CALLS if "python" not in call.without]
    readable = [call for call in calls if call.is_readable]
    writable = [call for call in calls if not call.is_readable]
    code = "\n".join(
        f'#[pymethods(crate = "crate::argument")]\nimpl {name} {{\n{methods}}}\n'
        for name, own in (("ReadableStore", readable), ("Store", writable))
        if (methods := "\n".join(map(method, own)))
    )
    used = ", ".join(it.name for it in RECORDS if re.search(rf"\b{it.name}::from", code))
    files["python/src/store/calls.rs"] = rust(
        "The methods of a store that take texts and numbers.",
        f"""use std::sync::Arc;

use cairnlog::{{JobSet, PhysicalOffset}};
use pyo3::prelude::*;

use super::{{ReadableStore, Store}};
use crate::errors::{{OrRaise, exception}};
use crate::job_state::JobState;
use crate::results::{{{used}}};
use crate::{{blocking, read}};

{code}""",
    )
    replace_part(files, STUB, "\n" + "\n".join(map(class_stub, RECORDS)) + "\n")
    for number, (name, own) in enumerate((("ReadableStore", readable), ("Store", writable))):
        replace_part(files, STUB, "".join(map(method_stub, own)), number + 1)
        waiting = (f"    {it.name} = in_thread({name}.{it.name})\n" for it in own if it.can_fail)
        replace_part(files, "python/cairnlog/aio.py", "".join(waiting), number)


def words(doc: str) -> list[str]:
    return paragraphs(doc, "None", lambda name: f"`{name}`")


def argument_help(one: Argument) -> str:
    default = f"; default {one.default.python}" if one.default else ""
    return f"  {one.name}: {one.doc_with('None')}{default}"


def with_default(declared: str, one: Argument, equals: str) -> str:
    return f"{declared}{equals}{one.default.python}" if one.default else declared


def help_of(call: Call) -> list[str]:
    """The paragraphs of the help. That of the arguments has a line for each."""
    arguments = "\n".join(argument_help(it) for it in call.arguments if it.doc)
    details = [f"Returns {call.returns}."] if call.returns else []
    details += [f"Raises {EXCEPTIONS[name]} if {why}." for name, why in call.errors.items()]
    return [*words(call.doc), *([arguments] if arguments else []), *words(" ".join(details))]


def method(call: Call) -> str:
    lines = (
        "\n".join(wrap(line, "    /// ", "    ///       ") for line in part.splitlines())
        if part.startswith(" ")
        else wrap(part, "    /// ")
        for part in help_of(call)
    )
    head = "\n    ///\n".join(lines) + "\n" + ("#[getter]\n" if call.is_python_property else "")
    if len(call.arguments) > MAX_PLAIN_ARGUMENTS:
        head += '#[expect(clippy::too_many_arguments, reason = "they are those in Python")]\n'
    if any(it.default for it in call.arguments):
        names = ", ".join(with_default(it.name, it, "=") for it in call.arguments)
        head += f"#[pyo3(signature = ({names}))]\n"
    converted = [it for it in call.arguments if it.pyo3.code != "{0}"]
    body = "".join(f"let {it.name} = {fill(it.pyo3.code, it.name)};\n" for it in converted)
    made = f"{call.name}({', '.join(it.name for it in call.arguments)})"
    if call.is_slow:
        texts = [it.name for it in call.arguments if it.jni_given == "&{0}"]
        body += "".join(f"let {it} = {it}.to_owned();\n" for it in texts)
        body += "let engine = Arc::clone(&self.engine);\n"
        made = f"{call.name}({', '.join(fill(it.jni_given, it.name) for it in call.arguments)})"
        made = f"blocking::run_on_thread(py, move || engine.{made})?.or_raise(py)"
    else:
        made = f"blocking::run(py, || self.{'opened' if call.is_readable else 'engine'}.{made})"
        made += ".or_raise(py)" if call.can_fail else ""
    if not call.can_fail:
        body += "self.check_open(py)?;\n"
    if call.result and call.result.pyo3.code not in ("{0}", "{0}.clone()"):
        value = fill(call.result.pyo3.code, "result")
        body += f"let result = {made}?;\n"
        made = f"Ok({value})"
    result = call.result.pyo3.type if call.result else "()"
    declared = "".join(f", {it.name}: {it.pyo3.type}" for it in call.arguments)
    signature = f"fn {call.name}(&self, py: Python<'_>{declared})"
    return f"{head}{signature} -> PyResult<{result}> {{\n{body}{made}\n}}\n"


def method_stub(call: Call) -> str:
    arguments = [with_default(f"{it.name}: {it.python}", it, " = ") for it in call.arguments]
    declared = ", ".join(["self", *arguments])
    one_per_line = "".join(f"        {it},\n" for it in ["self", *arguments])
    result = call.result.python if call.result else "None"
    head = fitting(
        f"    def {call.name}({declared}) -> {result}:\n",
        f"    def {call.name}(\n        {declared}\n    ) -> {result}:\n",
        f"    def {call.name}(\n{one_per_line}    ) -> {result}:\n",
    )
    decorator = "    @property\n" if call.is_python_property else ""
    return decorator + head + docstring("\n\n".join(help_of(call)), 8) + "\n"


def name_of(one: Field) -> str:
    return one.name + one.value.python_suffix


def field_help(one: Field) -> str:
    return words(one.doc)[0] + (" In seconds." if one.value is DURATION else "")


#: How `repr` shows a field of a type: the format, and its argument.
SHOWN = {
    "bool": ("{}", 'if {0} { "True" } else { "False" }'),
    "f64": ("{:.6}", "{0}"),
    "String": ("{:?}", "{0}"),
    "Vec<String>": ("{:?}", "{0}"),
    "Option<String>": ("{}", '{0}.as_ref().map_or("None".to_owned(), |it| format!("{it:?}"))'),
    "JobState": ("{:?}", "{0}.0.name()"),
    "Vec<JobInfo>": ("<{}>", "{0}.len()"),
}


def description(record: Record) -> str:
    """The expression for the `repr` of a result."""
    unnamed = record.python_shows.rpartition("/")[0].split()
    parts, text = [], 'fields.join(", ")'
    for one in record.shown(record.python_shows):
        label = "" if one.name in unnamed else f"{name_of(one)}="
        form, value = SHOWN.get(one.value.pyo3.type, ("{}", "{0}"))
        if f"{one.name}?" in record.python_shows:
            text += f' + if self.{one.name} {{ ", {label}True" }} else {{ "" }}'
        else:
            parts.append(f'format!("{label}{form}", {fill(value, f"self.{name_of(one)}")})')
    return f'let fields = [{", ".join(parts)}];\nformat!("{record.name}({{}})", {text})'


def comparison(record: Record) -> str:
    """Compares and hashes only some fields."""
    name, own = record.name, ", ".join(f"self.{it}" for it in record.compared.split())
    return f"""
impl PartialEq for {name} {{
    fn eq(&self, other: &Self) -> bool {{
        ({own}) == ({own.replace("self.", "other.")})
    }}
}}

impl Hash for {name} {{
    fn hash<H: Hasher>(&self, hasher: &mut H) {{
        ({own}).hash(hasher);
    }}
}}
"""


def result_class(record: Record) -> str:
    name, fields = record.name, record.own_fields
    declared = "".join(
        f"{comment([field_help(it)], '    /// ')}    {name_of(it)}: {it.value.pyo3.type},\n"
        for it in fields
    )
    values = "".join(
        f"{name_of(it)}: {fill(it.value.pyo3.code, f'it.{it.source or it.name}')},\n"
        for it in fields
    )
    hashed, derived = (", hash", ", Eq, Hash") if record.is_hashable else ("", "")
    derived = "" if record.compared else f", PartialEq{derived}"
    doc = comment(words(record.doc), "/// ")
    return f"""{doc}#[pyclass(frozen, get_all, eq{hashed}, module = "cairnlog")]
#[derive(Clone, FromPyObject{derived}, Debug)]
pub(crate) struct {name} {{
{declared}}}
{comparison(record) if record.compared else ""}
impl From<&cairnlog::{name}> for {name} {{
    fn from(it: &cairnlog::{name}) -> Self {{
        Self {{ {values} }}
    }}
}}

#[pymethods]
impl {name} {{
    fn __repr__(&self) -> String {{
        {description(record)}
    }}
}}
"""


def class_stub(record: Record) -> str:
    getters = "".join(
        f"    @property\n    def {name_of(it)}(self) -> {it.value.python}:\n"
        f"{docstring(field_help(it), 8)}\n"
        for it in record.own_fields
    )
    hashed = "def __hash__(self) -> int: ..."
    if not record.is_hashable:
        hashed = "__hash__: ClassVar[None]  # type: ignore[assignment]"
    return f"""@final
class {record.name}:
{docstring(words(record.doc)[0], 4)}
{getters}    def __eq__(self, other: object, /) -> bool: ...
    {hashed}
"""
