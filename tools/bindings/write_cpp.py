"""Writes the methods and the results of C++, which call the C functions.

SPDX-License-Identifier: Apache-2.0
"""

from kinds import OPTIONAL_ERROR, Call, Field, Record, fill
from layout import Files, comment, fitting, paragraphs, replace_part, wrap
from records import RECORDS
from write_c import C_CALLS, c_type, documentation, field_doc, results

HEADER = "include/cairnlog.hpp"


def write(files: Files) -> None:
    calls = [call for call in C_CALLS if "cpp" not in call.without]
    values = [call.result for call in calls if call.result]
    listed = [it for it in RECORDS if it.c_list]
    elements = [it.value.element for one in listed for it in one.fields if it.value.element]
    nested = [it.record for it in elements if it.record]
    pages = list({it.record.name: it.record for it in values if it.record and it.listed}.values())
    structs = "\n".join(map(copied_struct, nested + listed + pages))
    copies = "\n".join([*map(struct_copy, nested), LIST_PARTS, *map(list_copy, listed)])
    code = f"\n{structs}\nnamespace detail {{\n\n{copies}\n}} // namespace detail\n\n"
    replace_part(files, HEADER, code)
    plain = {it.cpp: it.record for it in values if it.record and not (it.record.c or it.listed)}
    parts = [*map(cpp_struct, plain.values()), *map(cpp_method, calls)]
    replace_part(files, HEADER, "\n" + "\n".join(parts) + "\n", 1)


#: It comes after the copies of structs, so that it finds them.
LIST_PARTS = """// Copies a list that is a part of an element.
template <typename Part, typename Function, typename List>
auto parts(Function function, const List *list, std::size_t index, std::uint64_t count) {
    std::vector<decltype(copy(Part()))> all;
    for (std::size_t part = 0; part < count; part++) {
        all.push_back(copy(element<Part>(function, list, index, part)));
    }
    return all;
}
"""


def copied_type(one: Field) -> str:
    value = one.value.element or one.value
    assert value.copy
    return f"std::vector<{value.copy.type}>" if one.value.element else value.copy.type


def copied_struct(record: Record) -> str:
    """A struct that owns its texts."""
    fields = "".join(
        f"{comment(paragraphs(it.doc.replace('`', ''), 'nothing', str), '    // ')}"
        f"    {copied_type(it)} {it.name};\n"
        for it in record.fields
    )
    doc = comment(paragraphs(record.doc, "", str), "// ")
    return f"{doc}struct {record.name} {{\n{fields}}};\n"


def copied_fields(record: Record, margin: str) -> str:
    values = []
    for one in record.fields:
        value, given = one.value, f"{record.c_list}_{one.name}, list.get(), index"
        if value.element:
            values.append(f"parts<{c_type(value.element)}>({given}, it.{one.name}_count)")
        elif value.copy:
            source = f"it.{one.name}{value.c_suffix}"
            source = f"element<{c_type(value)}>({given})" if one.has_function else source
            values.append(fill(value.copy.code, source).replace("detail::", ""))
    return "".join(wrap(f"{it},", margin, f"{margin}    ") + "\n" for it in values)


def struct_copy(record: Record) -> str:
    return f"""inline {record.name} copy(const {record.c} &it) {{
    return {{
{copied_fields(record, " " * 8)}    }};
}}
"""


def list_copy(record: Record) -> str:
    name = record.c_list
    return f"""inline std::vector<{record.name}> copy(const std::shared_ptr<{name}> &list) {{
    std::vector<{record.name}> all;
    for (std::size_t index = 0; index < {name}_len(list.get()); index++) {{
        const auto it = element<{record.c}>({name}_get, list.get(), index);
        all.push_back({{
{copied_fields(record, " " * 12)}        }});
    }}
    return all;
}}
"""


def cpp_struct(record: Record) -> str:
    fields = "".join(
        f"{comment(field_doc(it), '        // ')}        {it.value.cpp} {it.name};\n"
        for it in record.fields
    )
    doc = comment(paragraphs(record.doc, "", str), "    // ")
    return f"{doc}    struct {record.name} {{\n{fields}    }};\n"


def cpp_method(call: Call) -> str:
    value = call.result if call.has_result_in_c else None
    given = [f"cairn_store_{call.c_name or call.name}", "get()"]
    given += [fill(it.cpp_given, it.name) for it in call.arguments]

    def statement(start: str, end: str = ");") -> str:
        return wrap(f"{', '.join(given)}{end}", f"        {start}", " " * (8 + len(start))) + "\n"

    if value is None:
        body = statement("detail::run(")
    elif value is OPTIONAL_ERROR:
        body = statement("return detail::failure_of(")
    elif value.listed and value.copy:
        name = value.listed.c_list
        body = f"        const std::shared_ptr<{name}> list(\n"
        body += statement(f"    detail::ask<{name} *>(", "),")
        body += f"            {name}_free);\n        return {fill(value.copy.code, 'list')};\n"
    elif value.record:
        initial = f"{value.record.c.upper()}_INIT" if value.record.c else "{}"
        given += [f"&{source}" for _, _, source, _ in results(call)]
        body = f"        {value.cpp} result = {initial};\n{statement('detail::run(')}"
        body += "        return result;\n"
    elif value.cpp.startswith("cairn_"):
        body = statement("const auto number = detail::ask<std::int32_t>(")
        body += f"        return static_cast<{value.cpp}>(number);\n"
    else:
        body = statement(f"return detail::ask<{value.cpp}>(")
    returns = f"Returns {call.returns}." if value and call.returns else ""
    if value and (value is OPTIONAL_ERROR or value.listed):
        returns = returns.replace("{none}", "nothing")
    doc = [it.replace("`", "") for it in documentation(call, str, returns, "Fails with")]
    start = f"    {value.cpp if value else 'void'} {call.name}("
    declared = [
        f"{it.cpp} {it.name}{f' = {it.default.cpp}' if it.default else ''}" for it in call.arguments
    ]
    end = f"){'' if call.writes else ' const'} {{\n"
    next_line = f",\n{' ' * len(start)}"
    breaks = range(len(declared) - 1, 0, -1)
    broken = [f"{', '.join(declared[:at])}{next_line}{', '.join(declared[at:])}" for at in breaks]
    layouts = [", ".join(declared), *broken, next_line.join(declared)]
    head = fitting(*(f"{start}{it}{end}" for it in layouts))
    return f"{comment(doc, '    // ')}{head}{body}    }}\n"
