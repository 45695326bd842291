"""The kinds of arguments, fields and results, and how each language writes them.

In a template, `{0}` is the name of an argument, or the expression of a value.

SPDX-License-Identifier: Apache-2.0
"""

import re
from dataclasses import dataclass, field, replace


@dataclass(frozen=True)
class Form:
    """A type in one place, and the conversion from or to the engine's type."""

    type: str
    code: str = "{0}"


@dataclass(frozen=True)
class Default:
    """The value of an argument that a call can leave out."""

    python: str
    cpp: str
    java: str


@dataclass(frozen=True)
class Argument:
    """An argument of a call. In `doc`, `{none}` is what the language has for no value."""

    name: str
    #: In `ffi/`, in `java/native/` and in `python/src/`.
    c: Form
    jni: Form
    pyo3: Form
    #: The types in the languages themselves.
    cpp: str
    java: str
    python: str
    doc: str = ""
    #: How C++ passes it to C, and the native method of Java to the engine.
    cpp_given: str = "{0}"
    jni_given: str = "{0}"
    #: How Java encodes it, if it passes bytes.
    java_bytes: str = ""
    default: Default | None = None

    def doc_with(self, none: str) -> str:
        return self.doc.replace("{none}", none)


def text(name: str, doc: str = "", illegal: str = "InvalidArgument") -> Argument:
    """A text. In C, one that is not UTF-8 gives the status `illegal`."""
    c = Form("cairn_str", f"text!({{0}}, {illegal})")
    jni = Form("jbyte[]", "text(env, &{0})?")
    plain = Argument(name, c, jni, Form("&str"), "std::string_view", "String", "str", doc)
    return replace(
        plain, cpp_given="detail::text({0})", jni_given="&{0}", java_bytes="Wire.utf8({0})"
    )


def optional_text(name: str, doc: str, illegal: str = "InvalidArgument") -> Argument:
    return replace(
        text(name, doc),
        c=Form("cairn_str", f"text!(optional {{0}}, {illegal})"),
        jni=Form("jbyte[]", "values::optional_text(env, &{0})?"),
        pyo3=Form("Option<&str>"),
        java="@Nullable String",
        python="str | None",
        jni_given="{0}.as_deref()",
        java_bytes="{0} == null ? null : Wire.utf8({0})",
        default=Default("None", "{}", "null"),
    )


def count(name: str, doc: str, default: int = 0) -> Argument:
    """A number from 1 on. The engine checks its limits."""
    jni = Form("jint", "u32::try_from({0}).unwrap_or(0)")
    plain = Argument(name, Form("u32"), jni, Form("u32"), "std::uint32_t", "int", "int", doc)
    return replace(plain, default=Default(*[str(default)] * 3) if default else None)


def job_set(doc: str) -> Argument:
    return Argument(
        "state",
        Form("i32", "job_set({0})?"),
        Form("jbyte[]", "text(env, &{0})?.parse()?"),
        Form("&str", "{0}.parse::<JobSet>().or_raise(py)?"),
        "cairn_job_set",
        "JobSet",
        "str",
        doc,
        java_bytes="Wire.utf8({0}.name())",
    )


def _offset(name: str, doc: str, kind: str, pyo3: str) -> Argument:
    c = Form("i64", f'arguments::{kind}({{0}}, "{{0}}")?')
    jni = Form("jlong", f"values::{kind}({{0}})?")
    return Argument(name, c, jni, Form("u64", pyo3), "std::int64_t", "long", "int", doc)


def physical_offset(name: str, doc: str) -> Argument:
    return _offset(name, doc, "physical_offset", "PhysicalOffset::new({0})")


def queue_offset(name: str, doc: str) -> Argument:
    return _offset(name, doc, "queue_offset", "read::queue_offset(py, {0})?")


GROUP = text("group", illegal="GroupIllegal")
TOPIC = text("topic", illegal="TopicIllegal")
QUEUE_ID = Argument(
    "queue_id", Form("i32"), Form("jint"), Form("i32"), "std::int32_t", "int", "int"
)


@dataclass(frozen=True)
class Value:
    """What the engine returns, as a field or as the result of a call."""

    #: `None` if C has no such value.
    c: Form | None
    #: The call that writes it for Java, and Java's expression that reads it from `{0}`.
    wire: str
    java: Form
    pyo3: Form
    #: The type in the stub.
    python: str
    #: The name of a result in C, and its type in C++.
    out: str = ""
    cpp: str = ""
    #: As a part of a list, C++ has a copy. `{0}` is the value in C.
    copy: Form | None = None
    #: What the names of a field end with, and the sentence about its unit in C.
    c_suffix: str = ""
    python_suffix: str = ""
    c_unit: str = ""
    #: How the documentation names the lack of a value, in C.
    none_in_c: str = ""
    record: Record | None = None
    #: What a list consists of.
    element: Value | None = None
    #: If C gets an object with a lifetime: what that is a list of.
    listed: Record | None = None

    @property
    def is_collection(self) -> bool:
        return self.python.startswith(("list", "dict"))


@dataclass(frozen=True)
class Field:
    """A field of a result. `source` is the engine's expression, unless that is its name."""

    name: str
    value: Value
    doc: str
    source: str = ""

    @property
    def has_function(self) -> bool:
        """Whether C gets it from a function of the list that has its record."""
        return self.value.element is not None or self.value is MESSAGE


@dataclass(frozen=True)
class Record:
    """A result with fields. The engine, Python and Java have a type with this name."""

    name: str
    doc: str
    fields: list[Field] = field(hash=False)
    #: The name in C. Without one, a C function has a parameter for each field.
    c: str = ""
    #: The first field that a struct of an older C program may lack.
    c_optional_from: str = ""
    #: The name in C of a list of these, and whether that can be a page with a cursor.
    c_list: str = ""
    has_pages: bool = False
    is_hashable: bool = False
    #: The fields that equal ones have in common, if not all.
    compared: str = ""
    #: For the values of a map: the field that is their key, and their nested class in Java.
    key: str = ""
    java_nested: str = ""
    #: The fields in `repr` and in `toString`, if not all in their order. In `repr`, those before
    #: a `/` have no names. A flag with a `?` is there only if it is set.
    python_shows: str = ""
    java_shows: str = ""
    #: Whether the log alone has it, and so the small C library.
    is_of_log: bool = False

    def shown(self, names: str) -> list[Field]:
        by_name = {one.name: one for one in self.own_fields}
        return [by_name[name] for name in re.findall(r"\w+", names)] or self.own_fields

    @property
    def own_fields(self) -> list[Field]:
        """The fields in Java and Python."""
        return [one for one in self.fields if one.name != self.key]

    @property
    def snake_name(self) -> str:
        return "".join(f"_{it.lower()}" if it.isupper() else it for it in self.name)[1:]


LONG = Form("long", "{0}.getLong()")
COUNT = Value(
    Form("u64"),
    "writer.u64({0})",
    LONG,
    Form("u64"),
    "int",
    "count",
    "std::uint64_t",
    Form("std::uint64_t"),
)
FLAG = Value(
    Form("u32", "u32::from({0})"),
    "writer.flag({0})",
    Form("boolean", "Wire.readFlag({0})"),
    Form("bool"),
    "bool",
    copy=Form("bool", "{0} != 0"),
    c_unit="1 or 0.",
)
NUMBER = Value(
    Form("u32"),
    "writer.count({0} as usize)",
    Form("int", "{0}.getInt()"),
    Form("u32"),
    "int",
    copy=Form("std::uint32_t"),
)
PROCESS = replace(NUMBER, wire="writer.i64({0}.into())", java=LONG)
OPTIONAL_PROCESS = Value(
    Form("u32", "{0}.unwrap_or(0)"),
    "writer.i64({0}.map_or(-1, i64::from))",
    Form("OptionalLong", "Wire.readOptionalLong({0})"),
    Form("Option<u32>"),
    "int | None",
    copy=Form("std::optional<std::uint32_t>", "detail::unless({0} == 0, {0})"),
    none_in_c="0",
)
#: The result of a call that says whether its object was there.
FOUND = replace(FLAG, c=Form("bool"), out="found", cpp="bool")
QUEUE = Value(Form("i32"), "writer.i32({0})", Form("int", "{0}.getInt()"), Form("i32"), "int")
OFFSET = Value(
    Form("i64", "{0}.to_i64()"),
    "writer.i64({0}.to_i64())",
    LONG,
    Form("u64", "{0}.get()"),
    "int",
    "offset",
    "std::int64_t",
    Form("std::int64_t"),
)
OPTIONAL_OFFSET = replace(
    OFFSET,
    c=Form("i64", "{0}.map_or(-1, |offset| offset.to_i64())"),
    wire="writer.i64({0}.map_or(-1, |offset| offset.to_i64()))",
    java=Form("OptionalLong", "Wire.readOptionalLong({0})"),
    pyo3=Form("Option<u64>", "{0}.map(|offset| offset.get())"),
    python="int | None",
    none_in_c="-1",
)
TEXT = Value(
    Form("cairn_str", "cairn_str::of({0}.as_bytes())"),
    "writer.text(&{0})",
    Form("String", "Wire.readText({0})"),
    Form("String", "{0}.clone()"),
    "str",
    copy=Form("std::string", "detail::copy({0})"),
)
OPTIONAL_TEXT = Value(
    Form("cairn_str", "cairn_str::of_optional({0}.as_deref())"),
    "writer.optional_text({0}.as_deref())",
    Form("Optional<String>", "Optional.ofNullable(Wire.readOptionalText({0}))"),
    Form("Option<String>", "{0}.clone()"),
    "str | None",
    copy=Form("std::optional<std::string>", "detail::unless_empty({0})"),
    none_in_c="empty",
)
OPTIONAL_PATH = replace(
    OPTIONAL_TEXT,
    wire="writer.optional_text({0}.as_ref().map(|it| it.display().to_string()).as_deref())",
    java=Form("Optional<Path>", "Optional.ofNullable(Wire.readOptionalText({0})).map(Path::of)"),
    pyo3=Form("Option<PathBuf>", "{0}.clone()"),
    python="Path | None",
)
DURATION = Value(
    Form("u64", "u64::try_from({0}.as_micros()).unwrap_or(u64::MAX)"),
    "writer.u64(u64::try_from({0}.as_nanos()).unwrap_or(u64::MAX))",
    Form("Duration", "Duration.ofNanos({0}.getLong())"),
    Form("f64", "{0}.as_secs_f64()"),
    "float",
    c_suffix="_us",
    python_suffix="_seconds",
    c_unit="In microseconds.",
)
TIME = Value(
    Form("i64"),
    "writer.i64({0})",
    Form("Instant", "Instant.ofEpochMilli({0}.getLong())"),
    Form("Moment", "Moment({0})"),
    "datetime",
    copy=Form("Time", "detail::time({0})"),
    c_suffix="_ms",
    c_unit="In milliseconds since the Unix epoch.",
)
OPTIONAL_TIME = replace(
    TIME,
    c=Form("i64", "{0}.unwrap_or(-1)"),
    wire="writer.i64({0}.unwrap_or(-1))",
    java=Form("Optional<Instant>", "Wire.readOptionalTime({0})"),
    pyo3=Form("Option<Moment>", "{0}.map(Moment)"),
    python="datetime | None",
    copy=Form("std::optional<Time>", "detail::unless({0} < 0, detail::time({0}))"),
    none_in_c="-1",
)
MESSAGE = Value(
    Form("cairn_message_view", "&{0}"),
    "write_whole_record(writer, &{0})",
    Form("MessageView", "MessageView.read({0})"),
    Form("MessageView", "{0}.clone().into()"),
    "MessageView",
    copy=Form("MessageView", "MessageView(list, {0})"),
)
LATENCY_COUNTS = Value(
    Form("[u64; CAIRN_LATENCY_CLASSES]"),
    "writer.list(&{0}, |writer, count| { writer.u64(*count); })",
    Form("long[]", "Wire.readLongs({0})"),
    Form("Vec<u64>", "{0}.to_vec()"),
    "list[int]",
)
JOB_STATE = Value(
    Form("i32", "cairn_job_state::from({0}) as i32"),
    "writer.text(&{0}.name().to_ascii_uppercase())",
    Form("JobState", "JobState.valueOf(Wire.readText({0}))"),
    Form("JobState", "JobState({0})"),
    "JobState",
    "state",
    "cairn_job_state",
    Form("cairn_job_state", "static_cast<cairn_job_state>({0})"),
)
#: An error that is returned, and not raised. A C function fails with it.
OPTIONAL_ERROR = Value(
    Form("", "{0}.map_or(Ok(()), Err)"),
    "write_optional_error(writer, {0}.as_ref())",
    Form("Optional<CairnException>", "CairnException.readOptional({0})"),
    Form("Option<Py<PyAny>>", "{0}.map(|error| exception(py, &error).into_value(py).into_any())"),
    "Error | None",
    cpp="std::optional<Error>",
    none_in_c="`CAIRN_STATUS_OK`",
)


def record(of: Record) -> Value:
    return Value(
        Form(of.c, f"{of.c}::from(&{{0}})"),
        f"write_{of.snake_name}(writer, &{{0}})",
        Form(of.name, f"new {of.name}({{0}})"),
        Form(of.name, f"{of.name}::from(&{{0}})"),
        of.name,
        of.snake_name,
        of.c or of.name,
        Form(of.name, "detail::copy({0})"),
        record=of,
    )


def list_of(element: Value) -> Value:
    """A list. C has it as a result only if it is one of records with a `c_list`."""
    boxed = {"long": "Long", "int": "Integer"}.get(element.java.type, element.java.type)
    is_number = boxed != element.java.type
    write = element.wire.replace("&{0}", "{0}").replace("({0})", "(*{0})" if is_number else "({0})")
    write = f"|writer, one| {{ {fill(write, 'one')}; }}"
    read = f"one -> {fill(element.java.code, 'one')}"
    convert = f"{{0}}.into_iter().map(|one| {fill(element.pyo3.code, 'one')}).collect()"
    if of := element.record:
        write, read = f"write_{of.snake_name}", f"{of.name}::new"
        convert = f"{{0}}.iter().map({of.name}::from).collect()"
    elif element is TEXT:
        read, convert = "Wire::readText", "{0}.clone()"
    elif element.pyo3.code == "{0}":
        convert = "{0}"
    plain = Value(
        None,
        f"writer.list(&{{0}}, {write})",
        Form(f"List<{boxed}>", f"Wire.readList({{0}}, {read})"),
        Form(f"Vec<{element.pyo3.type}>", convert),
        f"list[{element.python}]",
        element=element,
    )
    if not of or not of.c_list:
        return plain
    return _listed(plain, of, "{0}", Form(f"std::vector<{of.name}>", "detail::copy({0})"))


def optional(of: Record) -> Value:
    """A record or none. C has a list of one or none."""
    name = of.name
    plain = Value(
        None,
        f"writer.list({{0}}.as_slice(), write_{of.snake_name})",
        Form(f"Optional<{name}>", f"Wire.readList({{0}}, {name}::new).stream().findFirst()"),
        Form(f"Option<{name}>", f"{{0}}.as_ref().map({name}::from)"),
        f"{name} | None",
        none_in_c="an empty list",
    )
    first = Form(f"std::optional<{name}>", "detail::first(detail::copy({0}))")
    return _listed(plain, of, "Vec::from_iter({0})", first)


def page(of: Record) -> Value:
    """A record with a list and a cursor. C has the list, which knows the cursor."""
    items = of.fields[0]
    assert items.value.listed
    cursor = f"detail::unless_empty({items.value.listed.c_list}_cursor({{0}}.get()))"
    copy = Form(of.name, f"{{detail::copy({{0}}), {cursor}}}")
    return _listed(record(of), items.value.listed, f"{{0}}.{items.name}", copy, "{0}.cursor")


def _listed(value: Value, of: Record, items: str, copy: Form, cursor: str = "None") -> Value:
    fields = f"items: {items}, cursor: {cursor}" if of.has_pages else f"items: {items}"
    c = Form(f"*mut {of.c_list}", f"{of.c_list} {{ {fields} }}")
    return replace(value, c=c, out="list", cpp=copy.type, copy=copy, listed=of)


def map_of(values: Record) -> Value:
    """A list of the engine, which Java and Python have as a map."""
    java, name = values.java_nested, values.name
    return Value(
        None,
        f"writer.list(&{{0}}, write_{values.snake_name})",
        Form(f"Map<String, {java}>", f"Wire.readMap({{0}}, {java}::new)"),
        Form(
            f"HashMap<String, {name}>",
            f"{{0}}.iter().map(|one| (one.{values.key}.clone(), {name}::from(one))).collect()",
        ),
        f"dict[str, {name}]",
        record=values,
    )


def fill(template: str, value: str) -> str:
    return template.replace("{0}", value)


@dataclass(frozen=True)
class Call:
    """A method of the engine's `Store` that takes texts and numbers, and has one result."""

    name: str
    arguments: list[Argument]
    doc: str
    result: Value | None = None
    #: What the result is, as in "how many there were".
    returns: str = ""
    #: For the names of statuses, when the call fails with them.
    errors: dict[str, str] = field(default_factory=dict)
    #: The class in Java, and the method if it has another name. Empty if Java has no such method.
    java: str = "CairnStore"
    #: The languages of `c`, `cpp` and `python` that have no such call, or write it by hand.
    without: tuple[str, ...] = ()
    writes: bool = False
    #: Whether a store that is open for reading only has it, too.
    is_readable: bool = False
    #: False if the engine's method returns no `Result`.
    can_fail: bool = True
    #: Whether it can take so long that Python must be able to interrupt the wait.
    is_slow: bool = False
    is_python_property: bool = False
    #: The name after `cairn_store_`, if it is another one.
    c_name: str = ""
    #: False if the C function drops the result.
    has_result_in_c: bool = True
    #: Whether the log alone has it, and so the small C library.
    is_of_log: bool = False
