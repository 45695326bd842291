"""Each value of a supported type arrives, as an argument and as a result."""

import enum
import math
import random
from dataclasses import dataclass, make_dataclass
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from pathlib import Path
from typing import Any, Literal, NamedTuple, TypedDict
from uuid import UUID
from zoneinfo import ZoneInfo

import pydantic
import pytest

import cairnlog
from cairnlog.tasks._values import converter_for

Color = enum.Enum("Color", {"RED": 1, "BLUE": "blue"})
Right = enum.Flag("Right", "READ WRITE")
BERLIN = ZoneInfo("Europe/Berlin")
LEAVES = {
    str: ["", "\0\n\\", "\U0001f600", "\ud800", "\\\udc80", "null", type("Name", (str,), {})("a")],
    int: [0, -1, 2**63, -(10**400)],
    float: [-0.0, 0.1, 5e-324, 1.7e308],
    bool: [True, False],
    bytes: [b"", b"text", b"\xff\0\xed\xa0\x80"],
    date: [date.min, date.max],
    datetime: [datetime.max, datetime(1, 1, 1, tzinfo=UTC), datetime(1880, 1, 1, tzinfo=BERLIN)],
    time: [time.max, time(1, fold=1), time(1, tzinfo=timezone(timedelta(seconds=-61)))],
    timedelta: [timedelta(0), -timedelta.resolution, timedelta.max, timedelta.min],
    Decimal: [Decimal("-0"), Decimal("1.10"), Decimal("1e999"), Decimal("0." + "3" * 60)],
    UUID: [UUID(int=0)],
    Path: [Path(), Path("/a b/\xe9")],
    Color: list(Color),
    Right: [Right(0), Right.READ | Right.WRITE],
    Literal[1, "a"]: [1, "a"],
    int | None: [1, None],
    tuple[int, str]: [(1, "a,b")],
}


@dataclass
class Point:
    x: int


def sample(chance, depth, leaves=LEAVES):
    """Returns an annotation and one of its values."""
    if not depth:
        kind = chance.choice(list(leaves))
        return kind, chance.choice(leaves[kind])
    kind, value = sample(chance, depth - 1, leaves)
    key_kind, key = sample(chance, 0)
    alias = chance.choice(["alias", "validation_alias", "serialization_alias"])
    model = pydantic.create_model("Model", it=(kind, pydantic.Field(**{alias: "other"})))
    record = make_dataclass("Record", [("it", kind)])

    class Row(NamedTuple):
        it: kind

    return chance.choice(
        [
            (list[kind], [value, value]),
            (tuple[kind, ...], (value,)),
            (tuple[kind, set[key_kind], frozenset[key_kind]], (value, {key}, frozenset([key]))),
            (dict[key_kind, kind], {key: value}),
            (frozendict[key_kind, kind], frozendict({key: value})),
            (kind | None, value),
            (list[kind] | bool, [value]),
            (record, record(value)),
            (Row, Row(value)),
            (model, model.model_construct(it=value)),
        ]
    )


@pytest.fixture
def echo(open_store):
    store = open_store(preset="jobs")

    def run(annotation, given):
        def function(value):
            return value

        function.__annotations__ = {"value": annotation, "return": annotation}
        tasks = cairnlog.Tasks(store)
        job = tasks.task(function).enqueue(given)
        assert tasks.drain().errors == []
        return job.result()

    return run


@pytest.mark.parametrize("seed", range(8))
def test_a_value_arrives_equal(echo, seed):
    chance = random.Random(seed)
    for _ in range(40):
        kind, value = sample(chance, chance.randrange(4))
        if chance.random() < 0.3:
            options = TypedDict("Options", {"it": kind})  # noqa: UP013
            kind = make_dataclass("Holder", [("options", options)])
            value = kind({"it": value})
        assert echo(kind, value) == value, kind
        converter = converter_for(kind)
        assert converter.unknown_fields(converter.write(value).json) == []


def test_enqueue_refuses_what_json_cannot_hold(echo):
    chance, circle = random.Random(0), []
    circle.append(circle)
    leaves = {float: [math.inf, math.nan], int: [10**5000], str: ["\ud83d\ude00"], list: [circle]}
    for _ in range(60):
        with pytest.raises(TypeError, match="the argument value must"):
            echo(*sample(chance, chance.randrange(3), leaves))


@pytest.mark.parametrize("fold", [0, 1])
def test_a_repeated_time_keeps_its_offset(echo, fold):
    value = datetime(2026, 10, 25, 2, 30, fold=fold, tzinfo=BERLIN)
    assert echo(datetime, value).isoformat() == value.isoformat()


def test_zero_keeps_its_sign(echo):
    assert repr([echo(Any, -0.0), echo(tuple[float], (-0.0,))]) == "[-0.0, (-0.0,)]"


def test_an_unknown_field_is_found_at_any_depth():
    newer = make_dataclass("Point", [("x", int), ("y", int)])
    for seed in range(60):
        old, _ = sample(random.Random(seed), seed % 4, {Point: [Point(1)]})
        new, value = sample(random.Random(seed), seed % 4, {newer: [newer(1, 2)]})
        written = converter_for(new).write(value).json
        assert converter_for(old).unknown_fields(written) == ["y"], old
    assert converter_for(Point | newer).unknown_fields({"x": 1, "y": 2}) == []


@pytest.mark.parametrize("extra", ["allow", "ignore", "forbid"])
def test_a_model_that_declares_extra_has_no_unknown_field(extra):
    model = pydantic.create_model("Model", __config__={"extra": extra})
    assert converter_for(model).unknown_fields({"new": 1}) == []


def test_an_enum_can_have_values_that_json_lacks(echo):
    kind = enum.Enum("Size", {"PAIR": (1, 2), "HALF": Decimal("0.5")})
    assert echo(tuple[kind, kind], tuple(kind)) == tuple(kind)


def test_a_key_that_would_not_arrive_is_refused(echo):
    class Options(TypedDict):
        day: date

    with pytest.raises(TypeError, match="has no key 'more'"):
        echo(Options, {"day": date.min, "more": 1})
    with pytest.raises(TypeError, match="has no key 'more'"):
        echo(frozendict[str, Options], frozendict(a={"day": date.min, "more": 1}))
