"""Writes the C functions and structs, from which cbindgen makes the header.

SPDX-License-Identifier: Apache-2.0
"""

import re
from collections.abc import Callable, Iterator

from kinds import COUNT, FOUND, MESSAGE, OPTIONAL_ERROR, TEXT, Call, Field, Record, Value, fill
from layout import Files, comment, paragraphs, replace_part, rust
from records import RECORDS
from table import CALLS

C_CALLS = [it for it in CALLS if "c" not in it.without and (not it.result or it.result.c)]


def write(files: Files) -> None:
    structs = [one for one in RECORDS if one.c]
    files["ffi/src/results.rs"] = rust(
        "The structs of results.",
        "use crate::jobs::cairn_job_state;\n"
        "use crate::open_struct::OpenStruct;\n"
        "use crate::text::cairn_str;\n\n"
        + "\n".join(struct(it) for it in structs if not it.is_of_log),
    )
    files["ffi/src/log_results.rs"] = rust(
        "The structs of results that the small library has, too.",
        "use crate::arguments::element;\n"
        "use crate::boundary;\n"
        "use crate::open_struct::OpenStruct;\n"
        "use crate::status::cairn_status;\n"
        "use crate::text::cairn_str;\n\n"
        "/// The number of elements in `append_latency_counts`.\n"
        "pub const CAIRN_LATENCY_CLASSES: usize = 13;\n\n"
        + "\n".join(struct(it) for it in structs if it.is_of_log)
        + "".join(f"\n{list_object(it)}" for it in RECORDS if it.c_list and it.is_of_log),
    )
    lists = "\n".join(list_object(it) for it in RECORDS if it.c_list and not it.is_of_log)
    files["ffi/src/lists.rs"] = rust(
        "The lists of results.",
        "use crate::arguments::element;\n"
        "use crate::boundary;\n"
        "use crate::read::cairn_message_view;\n"
        f"use crate::results::{{{named(lists, [it.c for it in structs])}}};\n"
        "use crate::status::cairn_status;\n"
        "use crate::text::cairn_str;\n\n" + lists,
    )
    list_names = [it.c_list for it in RECORDS if it.c_list]
    functions = "\n".join(function(it) for it in C_CALLS if it.is_of_log)
    files["ffi/src/log_calls.rs"] = rust(
        "The functions with texts and numbers that the small library has, too.",
        "use crate::arguments;\n"
        "use crate::error::cairn_error;\n"
        f"use crate::log_results::{{{named(functions, list_names)}}};\n"
        "use crate::status::cairn_status;\n"
        "use crate::store::cairn_store;\n"
        "use crate::text::cairn_str;\n\n" + functions,
    )
    functions = "\n".join(function(it) for it in C_CALLS if not it.is_of_log)
    files["ffi/src/calls.rs"] = rust(
        "The functions of a store that take texts and numbers.",
        "use crate::arguments;\n"
        "use crate::error::cairn_error;\n"
        "use crate::jobs::{cairn_job_state, job_set};\n"
        f"use crate::lists::{{{named(functions, list_names)}}};\n"
        f"use crate::results::{{{named(functions, [it.c for it in structs])}}};\n"
        "use crate::status::cairn_status;\n"
        "use crate::store::cairn_store;\n"
        "use crate::text::cairn_str;\n\n" + functions,
    )
    macros = "".join(f"#define {it.c.upper()}_INIT CAIRN_INIT({it.c})\n" for it in structs)
    replace_part(files, "ffi/cbindgen.toml", macros)


def named(code: str, names: list[str]) -> str:
    """Those of the names that some code has."""
    return ", ".join(it for it in names if re.search(rf"\b{it}\b", code))


def c_type(value: Value) -> str:
    return value.c.type if value.c else ""


def field_doc(one: Field) -> list[str]:
    (doc,) = paragraphs(one.doc, one.value.none_in_c, str)
    if one.value.c_unit:
        doc += f" {one.value.c_unit}"
    elif one.value.cpp == "cairn_job_state":
        doc += " A `cairn_job_state`."
    elif c_type(one.value) == "cairn_str":
        doc += " Valid until you free the object from which you have the struct."
    return [doc]


def struct_fields(record: Record) -> Iterator[Field]:
    """In place of a list, a struct has its length."""
    for one in record.fields:
        if one.value.element:
            doc = f"The number of elements that `{record.c_list}_{one.name}` has."
            yield Field(f"{one.name}_count", COUNT, doc, f"{one.name}.len() as u64")
        elif one.value.c and not one.has_function:
            yield one


def struct(record: Record) -> str:
    declared = f"    /// Set by `{record.c.upper()}_INIT`.\n    pub struct_size: u32,\n"
    values, is_aligned, gaps = f"struct_size: size_of::<{record.c}>() as u32,\n", False, 0
    for one in [*struct_fields(record), None]:
        is_short = one is not None and c_type(one.value) in ("u32", "i32")
        if not is_aligned and not is_short:
            gaps += 1
            name = "reserved" if gaps == 1 else f"reserved_{gaps}"
            declared += f"    /// Always 0.\n    pub {name}: u32,\n"
            values += f"{name}: 0,\n"
        is_aligned = not is_aligned if is_short else True
        if one and one.value.c:
            name = one.name + one.value.c_suffix
            declared += (
                f"{comment(field_doc(one), '    /// ')}    pub {name}: {one.value.c.type},\n"
            )
            values += f"{name}: {fill(one.value.c.code, f'it.{one.source or one.name}')},\n"
    least = f"size_of::<{record.c}>()"
    if record.c_optional_from:
        least = f"std::mem::offset_of!({record.c}, {record.c_optional_from})"
    return f"""{comment(paragraphs(record.doc, "", str), "/// ")}#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct {record.c} {{
{declared}}}

// SAFETY: the struct has only numbers and raw pointers, without padding.
unsafe impl OpenStruct for {record.c} {{
    const MIN_SIZE: usize = {least};
}}

impl From<&engine::{record.name}> for {record.c} {{
    fn from(it: &engine::{record.name}) -> Self {{
        Self {{ {values} }}
    }}
}}
"""


def list_object(record: Record) -> str:
    name, what = record.c_list, f"`{record.c}`"
    doc = f"A list of {what}. Later changes of the store do not change it."
    if any(one.value is MESSAGE for one in record.fields):
        doc += " It keeps the log files of its messages mapped until you free it."
    cursor = f"""/// Returns the cursor of the next page. It is empty after the last page.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn {name}_cursor(list: *const {name}) -> cairn_str {{
    value!(cairn_str::ABSENT, |list| cairn_str::of_optional(list.cursor.as_deref()))
}}
"""
    get = "Gives an element of the list. `index` counts from 0."
    parts = [list_function(record, "get", get, record.c, f"{record.c}::from(it)")]
    for one in (it for it in record.fields if it.has_function):
        value, source, text = one.value, f"it.{one.name}", paragraphs(one.doc, "", str)[0]
        text = f"Gives this part of the element at `index`: {text[0].lower()}{text[1:]}"
        if value.element:
            value, source = value.element, f"element(&{source}, part)?"
            text += " `part` says which one, from 0."
        source = fill(value.c.code if value.c else "", source).replace("(&element", "(element")
        parts.append(list_function(record, one.name, text, c_type(value), source))
    return f"""{comment([doc], "/// ")}pub struct {name} {{
    pub(crate) items: Vec<engine::{record.name}>,
    {"pub(crate) cursor: Option<String>," if record.has_pages else ""}
}}

/// Returns the number of elements in the list.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn {name}_len(list: *const {name}) -> usize {{
    value!(0, |list| list.items.len())
}}

{"".join(parts)}{cursor if record.has_pages else ""}
/// Frees the list.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn {name}_free(list: *mut {name}) {{
    // SAFETY: the caller gives the same guarantee.
    unsafe {{ boundary::free(list) }}
}}
"""


def list_function(record: Record, name: str, doc: str, kind: str, source: str) -> str:
    form, method = ("out", "set") if kind == c_type(TEXT) else ("struct", "write")
    doc += " Gives `CAIRN_STATUS_INVALID_ARGUMENT` if there is none."
    part = "part: usize, " if "part)" in source else ""
    ending = f"out_value.{method}({source});\n        Ok(())"
    if kind == c_type(MESSAGE):
        doc += " Gives `CAIRN_STATUS_CORRUPTION` if the body cannot be decompressed."
        ending = f"out_value.write_message({source})"
    return f"""{comment([doc], "/// ")}#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn {record.c_list}_{name}(
    list: *const {record.c_list}, index: usize, {part}out_value: *mut {kind}
) -> cairn_status {{
    boundary!({{
        let out_value = require!({form} out_value);
        let it = element(&require!(list).items, index)?;
        {ending}
    }})
}}

"""


def results(call: Call) -> list[tuple[str, Value, str, str]]:
    """The parameters for results: each name, value, the engine's expression, and what it is."""
    value = call.result
    if value is None or value is OPTIONAL_ERROR or not call.has_result_in_c:
        return []
    if value.record and not (value.record.c or value.listed):
        fields = value.record.fields
        return [(it.name, it.value, f"result.{it.name}", it.doc[:-1].lower()) for it in fields]
    return [(value.out, value, "result", call.returns)]


def documentation(call: Call, refer: Callable[[str], str], result: str, fails: str) -> list[str]:
    details = [f"`{it.name}` is {it.doc_with('empty')}." for it in call.arguments if it.doc]
    details += [result] if result else []
    details += [f"{fails} `CAIRN_STATUS_{name}` if {why}." for name, why in call.errors.items()]
    none = call.result.none_in_c if call.result else ""
    return paragraphs(f"{call.doc}\n\n{' '.join(details)}", none, refer)


def function(call: Call) -> str:
    outs, said = results(call), []
    parameters = [f"store: *{'mut' if call.writes else 'const'} cairn_store"]
    parameters += [f"{it.name}: {it.c.type}" for it in call.arguments]
    parameters += [f"out_{name}: *mut {c_type(value)}" for name, value, _, _ in outs]
    before, after = [], []
    may_omit = call.writes or call.result is FOUND
    for name, value, source, what in outs:
        if value.listed and value.c:
            before.append(f"let out_{name} = require!(out out_{name}).clear();")
            after.append(f"out_{name}.give({fill(value.c.code, source)});")
            said += [f"`*out_{name}` is {what}."] if what else []
            said.append(f"Free the list with `{value.listed.c_list}_free`.")
            continue
        form, method = ("struct", "write") if value.record else ("out", "set")
        written = f"{method}({fill(value.c.code if value.c else '', source)})"
        macro = "optional" if may_omit else "require"
        before.append(f"let out_{name} = {macro}!({form} out_{name});")
        after.append(f"out_{name}.{f'inspect(|out| out.{written})' if may_omit else written};")
        if what or value.cpp == "cairn_job_state":
            what = what or f"a `{value.cpp}`"
            said.append(f"`*out_{name}` {'says' if what.startswith('whether') else 'is'} {what}.")
    if any(it.cpp == "cairn_job_set" for it in call.arguments):
        said.insert(0, "The state is a `cairn_job_set`.")
    if outs and may_omit:
        said.append("The pointers can be NULL." if len(outs) > 1 else "The pointer can be NULL.")
    if call.result is OPTIONAL_ERROR:
        said.append(f"Gives {call.returns}.")
    if call.is_readable:
        said.append("The store can be open for reading only.")
    before.append("let store = require!(store);")
    converted = [it for it in call.arguments if it.c.code != "{0}"]
    before += [f"let {it.name} = {fill(it.c.code, it.name)};" for it in converted]
    is_fenced = call.writes or call.result is OPTIONAL_ERROR
    before.append(f"let _inside = store.fence.{'enter_write()?' if is_fenced else 'enter()'};")
    target = "store.opened" if call.is_readable else "store.writer()?"
    made = f"{target}.{call.name}({', '.join(it.name for it in call.arguments)})"
    if outs:
        body = [f"let result = {made}{'?' if call.can_fail else ''};", *after, "Ok(())"]
    elif call.result is OPTIONAL_ERROR:
        body = [f"{made}.map_or(Ok(()), Err)"]
    else:
        body = [f"{made}.map(drop)" if call.result else made]
    doc = documentation(call, lambda name: f"`cairn_store_{name}`", " ".join(said), "Gives")
    lines = "".join(f"        {line}\n" for line in before + body)
    return f"""{comment(doc, "/// ")}#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_{call.c_name or call.name}(
    {", ".join(parameters)}, out_error: *mut *mut cairn_error
) -> cairn_status {{
    boundary!(out_error, {{
{lines}    }})
}}
"""
