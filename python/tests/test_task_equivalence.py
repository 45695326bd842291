"""A job computes what its direct call computes: no function can tell their values apart."""

import dataclasses
import enum
import functools
import json
import random
import threading
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Mapping, Sequence
from datetime import UTC, date, datetime, time, timedelta, timezone, tzinfo
from decimal import Decimal
from http import HTTPStatus
from ipaddress import IPv4Address
from pathlib import Path
from typing import Annotated, Any, Literal, NamedTuple, NotRequired, TypedDict
from uuid import UUID, uuid4

import dateutil.tz
import numpy
import pydantic
import pytest

import cairnlog
import test_tasks
from test_task_values import BERLIN, LEAVES, Color, Point

store, tasks = test_tasks.store, test_tasks.tasks
Format = enum.StrEnum("Format", "PDF PNG")
Level = enum.IntEnum("Level", "LOW HIGH")
Rights = enum.IntFlag("Rights", "READ WRITE")
Lower = Annotated[str, pydantic.StringConstraints(to_lower=True)]
Twin = dataclasses.make_dataclass("Twin", [("x", int)])
Pair = NamedTuple("Pair", [("left", int), ("right", int)])  # noqa: UP014
REPEATED = datetime(2026, 10, 25, 2, 30, fold=1, tzinfo=BERLIN)


class Safe(str):
    __slots__ = ()


class Moment(datetime):
    pass


class Settings(frozendict):
    pass


class Id(UUID):
    pass


class Row(dict):
    def __init__(self, table, **columns):
        super().__init__(columns)
        self.table = table


class Dotted(dict):
    __getattr__ = dict.__getitem__


class Patch(pydantic.BaseModel, extra="allow"):
    name: str | None = None
    share: float = 0
    request: UUID = pydantic.Field(default_factory=uuid4)
    hidden: int = pydantic.Field(0, exclude=True)
    _note: Any = None


class Key(pydantic.BaseModel, frozen=True):
    first: int = 0
    second: Format | str = "pdf"


@dataclasses.dataclass
class Order:
    count: int

    def __post_init__(self):
        self.lines = EMPTY_LINES

    @functools.cached_property
    def lock(self):
        return threading.Lock()


EMPTY_LINES = [0]


def having(value, **attributes):
    for name, attribute in attributes.items():
        setattr(value, name, attribute)
    return value


PLAIN = {
    Any: [None, True, 1, 1.0, -0.0, "a", [1, [1.0]], {"b": 1, "a": {}}, {Format.PDF: 1}],
    str: ["pdf", "\ud800", Format.PDF, Safe("<b>")],
    int: [1, True, Level.LOW, HTTPStatus.OK, Rights.READ | Rights.WRITE],
    float: [1, 1.0, numpy.float64(0.5)],
    dict: [OrderedDict(b=1, a=2), Counter("aab"), defaultdict(list, a=[]), Row("users", id=1)],
    Literal["pdf", 1]: ["pdf", 1, Format.PDF],
}
KEYS = {
    str: ["a", Format.PDF],
    float: [1, 2.5],
    Format | str: [Format.PDF, "pdf", "png"],
    Level | int | None: [Level.LOW, 2, None],
    datetime: [REPEATED, datetime(2027, 1, 1, tzinfo=UTC)],
    Key: [Key(), Key(first=1, second=Format.PDF), Key(first=2)],
    frozenset[Format | str]: [frozenset([Format.PDF, "png", "a"])],
}
CONVERTED = {
    datetime: [
        *(REPEATED, REPEATED.replace(fold=0), REPEATED.replace(tzinfo=None)),
        datetime(2027, 3, 28, 2, 30, tzinfo=BERLIN),
        datetime(2027, 1, 1, tzinfo=timezone(timedelta(hours=1), "CET")),
        Moment(2027, 1, 1, fold=1, tzinfo=BERLIN),
    ],
    time: [time(9, tzinfo=BERLIN), time(9, tzinfo=UTC)],
    UUID: [Id(int=1)],
    Format | str: [Format.PDF, "pdf"],
    Color | str: [Color.BLUE, "blue"],
    Rights | int: [Rights.READ | Rights.WRITE, 3],
    date | datetime | str: [date(2027, 1, 1), datetime(2027, 1, 1), REPEATED, "2027-01-01"],
    Path | UUID | bytes | str: [Path("a"), UUID(int=1), b"a", "a"],
    Decimal | timedelta | IPv4Address | str: [Decimal("1.10"), timedelta(1), IPv4Address(1), "1"],
    Point | Twin | dict[str, int]: [Point(1), Twin(1), {"x": 1}],
    list[int] | tuple[int, ...] | set[int]: [[1, 1], (1, 1), {1, 2}],
    Sequence[int]: [[1], (1,)],
    tuple[int, int]: [Pair(1, 2)],
    deque[int]: [deque([1]), deque([1], maxlen=2)],
    Mapping[str, int]: [Counter("aab"), OrderedDict(b=1, a=2), defaultdict(int)],
    defaultdict[str, int]: [defaultdict(int, a=1), defaultdict(None)],
    frozendict[str, int]: [frozendict(b=1, a=Level.LOW), Settings(a=1)],
    frozendict[str, int] | dict[str, int]: [frozendict(a=1), {"a": 1}],
    tuple[Any, ...]: [((1,), {2}, date.min, Decimal(1), {"a": (REPEATED,)}), (frozendict(a=(1,)),)],
    Patch: [
        *(Patch(), Patch(name=None), Patch(share=1.0, hidden=0), Patch(more=(1,))),
        having(Patch(), _note=Color.BLUE),
        having(Patch(), _note=frozendict({1: REPEATED})),
        having(Patch(), _note={1: [REPEATED, b"\xff", None], "a": {Decimal("1.0")}}),
    ],
    Order: [Order(1), having(Order(1), lines=[1.0], seen=date.max)],
}


CHANGED_BY_ANNOTATION = {
    Lower: ["a", "A"],
    dict[Lower, list[Lower]]: [{"A": ["B", "b"]}],
    tuple[float, ...]: [(2**53 + 1, 10**30, Decimal("0.1"))],
}


def shown(value):
    """All that a function can find out about a value."""
    if isinstance(value, enum.Enum):
        return repr(value)
    if isinstance(value, dict | frozendict):
        content = [[shown(key), shown(item)] for key, item in value.items()]
    elif isinstance(value, set | frozenset):
        content = sorted(repr(shown(it)) for it in value)
    elif isinstance(value, list | tuple | deque):
        content = list(map(shown, value))
    elif isinstance(value, pydantic.BaseModel):
        content = [sorted(value.model_fields_set), shown(value.model_extra)]
    elif dataclasses.is_dataclass(value):
        content = [shown(getattr(value, it.name)) for it in dataclasses.fields(value)]
    else:
        content = repr(value)
    private = getattr(value, "__pydantic_private__", None) or {}
    attributes = {
        name: shown(it) for name, it in (getattr(value, "__dict__", {}) | private).items()
    }
    settings = [getattr(value, name, None) for name in ("maxlen", "default_factory")]
    return type(value), content, attributes, settings


def sample(chance, depth, is_plain):
    """Returns an annotation and several of its values."""
    if not depth:
        leaves = PLAIN if is_plain else chance.choice([PLAIN, LEAVES, KEYS, CONVERTED, CONVERTED])
        kind = chance.choice([it for it in leaves if is_plain or it is not Any])
        return kind, [it for it in leaves[kind] if is_plain or it is not True or kind is bool]
    kind, values = sample(chance, depth - 1, is_plain)
    some = chance.choices(values, k=4)
    plain = [
        (list[kind], [some, []]),
        (dict[str, kind], [dict(zip("dbca", some, strict=True))]),
        (list[kind] | None, [some, None]),
    ]
    if is_plain:
        return chance.choice(plain)
    key_kind = chance.choice(list(KEYS))
    keys = chance.sample(KEYS[key_kind], len(KEYS[key_kind]))
    model = pydantic.create_model("Model", it=(kind, ...), other=(int, 0))
    record = dataclasses.make_dataclass("Record", [("it", kind)], slots=chance.random() < 0.5)
    root = pydantic.RootModel[list[kind]]

    type Alias = kind
    type Several[T] = list[T]

    class Entry(NamedTuple):
        it: kind

    class Options(TypedDict):
        first: kind
        second: kind

    return chance.choice(
        [
            *plain,
            (tuple[kind, ...], [tuple(some)]),
            (Sequence[kind], [some, tuple(some)]),
            (tuple[kind, set[key_kind]], [(some[0], set(keys))]),
            (dict[key_kind, kind], [dict(zip(keys, some, strict=False))]),
            (frozendict[key_kind, kind], [frozendict(zip(keys, some, strict=False))]),
            (Alias, some),
            (Several[kind], [some]),
            (record, list(map(record, some))),
            (Entry, list(map(Entry, some))),
            (model, [model(it=some[0]), model(it=some[1], other=0)]),
            (root, [root(some)]),
            (Options, [{"second": some[0], "first": some[1]}]),
        ]
    )


def echo_of(tasks, annotation, seen, name="echo"):
    def echo(value, /, *rest, **named):
        seen.append(shown([value, rest, named]))
        return value

    if annotation is not None:
        echo.__annotations__ = dict.fromkeys(["value", "rest", "named", "return"], annotation)
    return tasks.task(echo, name=name, max_retries=0)


def assert_same_as_direct_call(store, annotation, values):
    tasks, seen = cairnlog.Tasks(store), []
    echo = echo_of(tasks, annotation, seen)
    for value in values:
        before = shown(value)
        job = echo.enqueue(value, value, named=value)
        assert tasks.drain().errors == [], annotation
        assert shown(job.result(0)) == shown(echo(value, value, named=value)) == before, annotation
        assert seen.pop() == seen.pop(), annotation
    assert EMPTY_LINES == [0]


@pytest.mark.parametrize(
    "leaves", ["PLAIN", "LEAVES", "KEYS", "CONVERTED", "CHANGED_BY_ANNOTATION"]
)
def test_each_kind_of_value_arrives_as_it_is(store, leaves):
    for annotation, values in globals()[leaves].items():
        assert_same_as_direct_call(store, annotation, values)


def test_a_value_without_an_annotation_arrives_as_it_is(store):
    values = PLAIN[Any]
    assert_same_as_direct_call(store, None, [*values, values, {"all": values}])


@pytest.mark.parametrize("seed", range(8))
def test_a_nested_value_arrives_as_it_is(store, seed):
    chance = random.Random(seed)
    for _ in range(15):
        assert_same_as_direct_call(store, *sample(chance, chance.randint(1, 3), seed == 0))


def test_the_body_and_the_result_are_the_json_of_the_value(tasks):
    job = echo_of(tasks, Format | str, []).enqueue(Format.PDF)
    assert tasks.store.job("tasks", job.id).message.content() == b'{"value":"pdf"}'
    tasks.drain()
    assert json.loads(tasks.store.result("tasks", job.id)) == "pdf"


def test_a_value_that_json_shows_gets_nothing_more(tasks):
    job = echo_of(tasks, list[Point], []).enqueue([Point(1)])
    assert tasks.store.job("tasks", job.id).message.property("TASK_VALUES") is None
    tasks.drain()
    assert tasks.store.result("tasks", job.id) == b'[{"x":1}]'


@pytest.mark.parametrize("is_mixed", [False, True])
def test_a_long_value_needs_no_more_room_in_the_properties(tasks, is_mixed):
    choices = [Format.PDF, Format.PNG, "pdf"] if is_mixed else [Format.PDF]
    value, seen = random.Random(0).choices(choices, k=30_000), []
    echo = echo_of(tasks, list[Format | str], seen)
    job = echo.enqueue(value)
    message = tasks.store.job("tasks", job.id).message
    assert message.json() == {"value": value} and len(message.property("TASK_VALUES")) < 100
    assert message.content().endswith(b"}") != is_mixed
    assert tasks.drain().errors == []
    assert shown(job.result(0)) == shown(echo(value)) and seen[0] == seen[1]


def test_a_result_without_room_for_its_details_finishes_its_job(open_store):
    tasks = cairnlog.Tasks(open_store(preset="jobs", max_message_size_bytes=4096))

    @tasks.task
    def detect() -> list[Format | str]:
        return value

    value = random.Random(0).choices([Format.PDF, Format.PNG, "pdf"], k=600)
    job = detect.enqueue()
    assert tasks.drain().errors == []
    assert repr(job.result(0)) == repr(list(map(str, value)))


class Summer(tzinfo):
    def utcoffset(self, moment):
        return timedelta(hours=2 if moment and 3 < moment.month < 11 else 1)


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (datetime, datetime(2027, 1, 1, tzinfo=Summer())),
        (dict, defaultdict(lambda: 1)),
        (dict, having(Row("users"), lock=threading.Lock())),
        (Patch, having(Patch(), _note=[threading.Lock()])),
        (Patch, having(Patch(), _note=pydantic.SecretStr("secret"))),
    ],
    ids=["zone", "factory", "attribute", "private", "secret"],
)
def test_what_cannot_be_carried_is_refused_only_as_an_argument(tasks, annotation, value):
    with pytest.raises(
        TypeError, match="the argument value must arrive as it is, but a job cannot"
    ):
        echo_of(tasks, annotation, []).enqueue(value)
    assert tasks.store.max_offset == 0

    def make() -> annotation:
        return value

    job = tasks.task(make).enqueue()
    assert tasks.drain().errors == []
    assert job.result(0) == (having(value, _note=None) if annotation is Patch else value)


class Public(TypedDict):
    name: str


class WithRole(Public):
    role: NotRequired[Annotated[str, pydantic.Field(default="user")]]


USER = {"name": "ada", "password": "secret"}


@pytest.mark.parametrize(
    ("annotation", "value", "stored"),
    [
        (WithRole, USER, b'{"name":"ada","role":"user"}'),
        (Public, having(Row("users", **USER), loaded=USER), b'{"name":"ada"}'),
        (tuple[WithRole, ...], (USER,), b'[{"name":"ada","role":"user"}]'),
    ],
    ids=["default", "attribute", "tuple"],
)
def test_a_key_that_the_annotation_lacks_is_not_stored(tasks, annotation, value, stored):
    def make() -> annotation:
        return value

    job = tasks.task(make).enqueue()
    assert tasks.drain().errors == []
    assert tasks.store.result("tasks", job.id) == stored
    with pytest.raises(TypeError, match="which has no key 'password'"):
        echo_of(tasks, annotation, []).enqueue(value)


def test_a_dict_whose_keys_are_attributes_arrives(tasks):
    @tasks.task
    def name_of(user: dict) -> str:
        return user.name

    job = name_of.enqueue(Dotted(name="ada"))
    assert (tasks.drain().errors, job.result(0)) == ([], "ada")


@dataclasses.dataclass
class Machine:
    start: int

    def __post_init__(self):
        self.counts = defaultdict(lambda: self.start)
        self.actions = {"count": self.count, "clear": self.counts.clear}
        self.on_error = lambda: "retry"

    def count(self):
        return self.counts["runs"]


def test_a_record_makes_its_own_functions(tasks):
    @tasks.task
    def run(machine: Machine) -> int:
        return machine.actions["count"]()

    job = run.enqueue(Machine(7))
    assert (tasks.drain().errors, job.result(0)) == ([], 7)
    with pytest.raises(TypeError, match="cannot carry <function"):
        run.enqueue(having(Machine(7), on_error=lambda: "give up"))
    machine = Machine(7)
    machine.actions["count"] = Machine(8).count
    with pytest.raises(TypeError, match="cannot carry"):
        run.enqueue(machine)


def test_an_excluded_field_is_not_stored(tasks):
    with pytest.raises(TypeError, match="must stay the same in JSON"):
        echo_of(tasks, Patch, []).enqueue(Patch(hidden=1))


class Tree(pydantic.BaseModel):
    parts: list[Tree] = []
    _parent: Any = None
    _lock: Any = pydantic.PrivateAttr(default_factory=threading.Lock)

    def model_post_init(self, _):
        for part in self.parts:
            part._parent = self


def test_a_record_makes_its_own_lock_cache_and_links(tasks):
    @tasks.task
    def look(tree: Tree, order: Order) -> list[bool]:
        return [tree.parts[0]._parent is tree, tree._lock.locked(), order.lock.locked()]

    order = Order(1)
    with order.lock:
        job = look.enqueue(Tree(parts=[Tree()]), order)
    tasks.drain()
    assert job.result(0) == [True, False, False]


@pytest.mark.parametrize(
    "zone", [dateutil.tz.gettz("Europe/Berlin"), dateutil.tz.tzoffset("CET", 3600), dateutil.tz.UTC]
)
def test_the_zone_of_another_library_keeps_its_rules(tasks, zone):
    @tasks.task
    def later(moment: datetime) -> str:
        return f"{moment + timedelta(days=180):%c %z %Z}"

    job = later.enqueue(datetime(2027, 1, 1, tzinfo=zone))
    tasks.drain()
    assert job.result(0) == later(datetime(2027, 1, 1, tzinfo=zone))


def run_stored(tasks, annotation, value, **properties):
    """Returns the errors, or the value that has arrived."""
    seen = []

    def take(value: annotation):
        seen.append(value)

    tasks.task(take, max_retries=0)
    tasks.store.append("take", {"value": value}, properties=properties)
    return "".join(map(str, tasks.drain().errors)) or repr(seen[0])


def test_a_job_of_the_last_release_keeps_its_members(tasks):
    details = '{"members":{"value":[["[]","Format","pdf",1]]}}'
    arrived = run_stored(tasks, list[Format | str], ["pdf", "pdf"], TASK_ARGUMENTS=details)
    assert arrived == repr(["pdf", Format.PDF])


@pytest.mark.parametrize(
    ("annotation", "value", "steps", "arrives"),
    [
        (str, "pdf", [["subclass", "str", f"{__name__}:Format"]], repr(Format.PDF)),
        (Format | str, "pdf", [["subclass", "str", "moved:Format"]], repr(Format.PDF)),
        (Format | str, "gif", [["subclass", "str", "app:Format"]], "'gif'"),
        (str, "a", [["subclass", "str", "app:Gone"], ["attributes", {"a": [["is", 1]]}]], "'a'"),
        (Decimal, 1, [["class", "float", "int"]], "Decimal('1')"),
        (str, "a", [["zone", "UTC"], ["unset", "a"], ["items", [[1, [["fold"]]]]]], "'a'"),
        (Point, {"x": 1}, [["class", "Point", "app:Twin"]], "knows: found app:Twin"),
        (str, "a", [["class", "str", "subprocess:Popen"]], "knows: found subprocess:Popen"),
        (datetime, "2027-01-01T00:00:00Z", [["zone", "No/Where"]], "No/Where"),
        (str, "a", [["later"]], "knows the step 'later'"),
    ],
)
def test_a_worker_of_another_version_reads_stored_steps(tasks, annotation, value, steps, arrives):
    assert arrives in run_stored(tasks, annotation, value, TASK_VALUES=json.dumps({"value": steps}))


@pytest.mark.parametrize("text", ["{", "z!", "body", "[]"])
def test_a_job_with_damaged_steps_fails(tasks, text):
    assert "TASK_VALUES cannot be read" in run_stored(tasks, str, "a", TASK_VALUES=text)


@pytest.mark.parametrize("end", [b" ", b" " * 8, b"\t" * 16, b"\n"])
def test_the_result_of_another_language_can_end_in_blanks(tasks, end):
    job = echo_of(tasks, str, []).enqueue("a")
    with tasks.store.consumer("tasks", "echo") as consumer:
        consumer.poll(test_tasks.LONG)[0].acknowledge(result=b'"a"' + end)
    assert job.result(0) == "a"
