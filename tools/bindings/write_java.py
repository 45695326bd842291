"""Writes the methods and the result classes of Java, and their native methods.

SPDX-License-Identifier: Apache-2.0
"""

import re
import textwrap
from collections.abc import Iterator

from kinds import Argument, Call, Field, Record, fill
from layout import COLUMNS, NOTICE, Files, fitting, paragraphs, replace_part, rust, wrap
from records import RECORDS
from table import CALLS

PACKAGE = "java/src/main/java/io/cairnlog"
#: The classes that are a store. The others have one in a field.
STORES = ("CairnStore", "ReadableStore")
IMPORTS = {
    "ByteBuffer": "java.nio",
    "Path": "java.nio.file",
    "Duration": "java.time",
    "Instant": "java.time",
    "List": "java.util",
    "Map": "java.util",
    "Objects": "java.util",
    "Optional": "java.util",
    "OptionalLong": "java.util",
}


def write(files: Files) -> None:
    for record in RECORDS:
        if not record.java_nested:
            code = result_class(record, "")
            used = (it for it in IMPORTS if re.search(rf"\b{it}\b", code))
            imports = "".join(f"import {IMPORTS[it]}.{it};\n" for it in used)
            text = f"// {NOTICE}\npackage io.cairnlog;\n\n{imports}\n{code}"
            files[f"{PACKAGE}/{record.name}.java"] = text
    for owner in dict.fromkeys(place(call)[0] for call in CALLS):
        methods = [method(call) for call in CALLS if place(call)[0] == owner]
        replace_part(files, f"{PACKAGE}/{owner}.java", "\n" + "\n".join(methods) + "\n")
    files["java/native/src/results.rs"] = rust(
        "Writes results in the order in which their classes in Java read them.",
        "use crate::records::write_whole_record;\nuse crate::wire::Writer;\n\n"
        + "\n".join(map(result_writer, RECORDS)),
    )
    entries = "".join(map(entry, CALLS))
    writers = sorted(set(re.findall(r"\bwrite_\w+", code := "\n".join(map(native, CALLS)))))
    writers.remove("write_optional_error")
    files["java/native/src/natives/calls.rs"] = rust(
        "The native methods of a store that take texts and numbers.",
        f"""use jni::Env;
use jni::objects::{{JByteArray, JClass}};
use jni::sys::{{jint, jlong}};

use super::*;
use crate::boundary::write_optional_error;
use crate::interrupts::answered;
use crate::results::{{{", ".join(writers)}}};
use crate::values::{{self, byte_array, text}};

pub(super) const CALLS: &[Entry] = &[
{entries}];

{code}""",
    )


def camel(name: str) -> str:
    return re.sub(r"_(.)", lambda found: found[1].upper(), name)


def place(call: Call) -> tuple[str, str]:
    """The class and the name of a method."""
    owner, _, name = call.java.partition(".")
    return owner, name or camel(call.name)


def link(name: str) -> str:
    owner, own = place(next(call for call in CALLS if call.name == name))
    return f"{{@link {owner}#{own}}}"


def words(doc: str) -> list[str]:
    return [re.sub(r"`(.*?)`", r"{@code \1}", it) for it in paragraphs(doc, "empty", link)]


def javadoc(parts: list[str], tags: list[str], margin: str) -> str:
    if len(parts) == 1 and not tags and len(f"{margin}/** {parts[0]} */") <= COLUMNS:
        return f"{margin}/** {parts[0]} */\n"
    star = f"{margin} * "
    blocks = [wrap(f"<p>{it}" if at else it, star) for at, it in enumerate(parts)]
    blocks += ["\n".join(wrap(tag, star, f"{star}    ") for tag in tags)] if tags else []
    return f"{margin}/**\n" + f"\n{margin} *\n".join(blocks) + f"\n{margin} */\n"


def method(call: Call) -> str:
    owner, name = place(call)
    described = [it for it in call.arguments if it.doc]
    tags = [f"@param {camel(it.name)} {words(it.doc_with('null'))[0]}" for it in described]
    tags += [f"@return {it}" for it in words(call.returns)]
    errors = "; ".join(f"{{@link Status#{it}}} if {why}" for it, why in call.errors.items())
    tags += [f"@throws CairnException {' '.join(errors.split())}"] if errors else []
    names = [camel(it.name) for it in call.arguments]
    texts = {camel(it.name): it.java_bytes for it in call.arguments if it.java_bytes}
    body = "".join(f"    byte[] {it}Bytes = {fill(code, it)};\n" for it, code in texts.items())
    given = ", ".join(["handle", *(f"{it}Bytes" if it in texts else it for it in names)])
    native_name = camel(f"store_{call.name}")
    lambda_ = f"handle -> Native.{native_name}({given})" if names else f"Native::{native_name}"
    start = "" if owner in STORES else "store."
    start = f"    byte[] result = {start}call(" if call.result else f"    {start}run("
    broken = lambda_.replace("-> ", "->\n            ").replace("(", "(\n" + " " * 16, 1)
    body += fitting(
        *(f"{start}{it});\n" for it in (lambda_, f"\n        {lambda_}", f"\n        {broken}"))
    )
    if call.result:
        body += f"    return {fill(call.result.java.code, 'Wire.reader(result)')};\n"
    whole = f"{javadoc(words(call.doc), tags, '  ')}{head(call, call.arguments)}{body}  }}\n"
    return "\n".join([whole, *overloads(call)])


def head(call: Call, arguments: list[Argument]) -> str:
    owner, name = place(call)
    declared = ", ".join(f"{it.java} {camel(it.name)}" for it in arguments)
    final = "final " if owner == "ReadableStore" else ""
    start = f"  public {final}{call.result.java.type if call.result else 'void'} {name}("
    return fitting(f"{start}{declared}) {{\n", f"{start}\n      {declared}) {{\n")


def overloads(call: Call) -> Iterator[str]:
    """A method for each number of defaults."""
    name = place(call)[1]
    types = ", ".join(it.java.split()[-1] for it in call.arguments)
    for count in reversed([at for at, it in enumerate(call.arguments) if it.default]):
        given = call.arguments[:count]
        defaults = {camel(it.name): it.default.java for it in call.arguments[count:] if it.default}
        said = " and ".join(f"{{@code {it}}} {value}" for it, value in defaults.items())
        doc = javadoc([f"Calls {{@link #{name}({types})}} with {said}."], [], "  ")
        values = ", ".join([*(camel(it.name) for it in given), *defaults.values()])
        body = f"    {'return ' if call.result else ''}{name}({values});\n"
        yield f"{doc}{head(call, given)}{body}  }}\n"


def getter(one: Field, margin: str) -> str:
    (doc,), kind, name = words(one.doc), one.value.java.type, camel(one.name)
    value = f"{name}.clone()" if kind.endswith("[]") else name
    comment = javadoc([f"Returns {doc[0].lower()}{doc[1:]}"], [], margin)
    return f"{comment}{margin}public {kind} {name}() {{\n{margin}  return {value};\n{margin}}}\n"


def result_class(record: Record, margin: str) -> str:
    name, fields = record.java_nested or record.name, record.own_fields
    plain = [camel(it.name) for it in record.shown(record.compared)]
    declared = "".join(f"  private final {it.value.java.type} {camel(it.name)};\n" for it in fields)
    reads = "".join(
        f"    {camel(it.name)} = {fill(it.value.java.code, 'from')};\n" for it in fields
    )
    shown = f'"{name}['
    for one in record.shown(record.java_shows):
        own = camel(one.name)
        value = f"{own}.size()" if one.value.is_collection else own
        if f"{one.name}?" in record.java_shows:
            shown += f'\n        + ({own} ? ", {own}=true" : "")'
        else:
            start = "" if shown.endswith("[") else '\n        + ", '
            shown += f'{start}{own}=" + {value}'
    shown += '\n        + "]"'
    members = f"""  @Override
  public String toString() {{
    return {shown};
  }}
"""
    if record.is_hashable:
        same = "".join(f"\n        && Objects.equals({it}, that.{it})" for it in plain)
        members = f"""  @Override
  public boolean equals(Object other) {{
    return other instanceof {name} that{same};
  }}

  @Override
  public int hashCode() {{
    return Objects.hash({", ".join(plain)});
  }}

{members}"""
    nested = [result_class(of, "  ") for it in fields if (of := it.value.record) and of.java_nested]
    parts = [
        textwrap.indent(f"{declared}\n  {name}(ByteBuffer from) {{\n{reads}  }}\n", margin),
        *(getter(it, f"{margin}  ") for it in fields),
        textwrap.indent(members, margin),
        *nested,
    ]
    start = f"{margin}public {'static ' if margin else ''}final class {name} {{\n"
    return javadoc(words(record.doc), [], margin) + start + "\n".join(parts) + f"{margin}}}\n"


def result_writer(record: Record) -> str:
    lines = "".join(
        f"{fill(it.value.wire, f'it.{it.source or it.name}')};\n" for it in record.fields
    )
    name = f"write_{record.snake_name}"
    return (
        f"pub(crate) fn {name}(writer: &mut Writer, it: &cairnlog::{record.name}) {{\n{lines}}}\n"
    )


def entry(call: Call) -> str:
    declared = ", ".join(
        ["store: StoreHandle", *(f"{it.name}: {it.jni.type}" for it in call.arguments)]
    )
    name, result = f"store_{call.name}", " -> jbyte[]" if call.result else ""
    return fitting(
        f"    native! {{ {name}({declared}){result} }},\n",
        f"    native! {{\n        {name}({declared}){result}\n    }},\n",
        f"    native! {{\n        {name}(\n{wrap(f'{declared}){result}', ' ' * 12)}\n    }},\n",
    )


def native(call: Call) -> str:
    kinds = {it.name: it.jni.type.replace("jbyte[]", "JByteArray<'local>") for it in call.arguments}
    converted = [it for it in call.arguments if it.jni.code != "{0}"]
    body = "".join(f"let {it.name} = {fill(it.jni.code, it.name)};\n" for it in converted)
    body += f"let store = store.{'get' if call.is_readable else 'writer'}()?;\n"
    given = ", ".join(fill(it.jni_given, it.name) for it in call.arguments)
    made = f"store.{call.name}({given})"
    made = f"{made}?" if call.can_fail else f"answered(|| {made})?"
    if call.result:
        body += f"let result = {made};\n"
        body += f"byte_array(env, |writer| {{ {fill(call.result.wire, 'result')}; }})\n"
    else:
        body += f"Ok({made})\n"
    env = "env" if "env" in re.findall(r"\w+", body) else "_env"
    declared = "".join(f", {name}: {kind}" for name, kind in kinds.items())
    result = "JByteArray<'local>" if call.result else "()"
    allowed = '#[allow(clippy::too_many_arguments, reason = "they are those of Java")]\n'
    return f"""{allowed if len(kinds) > 4 else ""}fn store_{call.name}<'local>(
    {env}: &mut Env<'local>, _class: JClass<'local>, store: StoreHandle{declared}
) -> Outcome<{result}> {{
{body}}}
"""
