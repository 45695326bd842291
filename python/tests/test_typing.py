"""Type checkers know the options, and the arguments and results of tasks."""

import ast
import importlib
import inspect
import pkgutil
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path

import cairnlog

# Each call, and a part of what mypy must say about it.
CALLS = [
    ('Store.open("data", flush_mode="sync", mappedFileSizeCommitLog="64M")', ""),
    ('Store.open("data", flush_mod="sync")', 'argument "flush_mod"'),
    ('Store.open("data", flush_mode="synced")', 'expected "Literal['),
    ('Store.open_reader("data", check_crc="yes")', 'argument "check_crc"'),
    ('aio.AsyncStore.open("data", flush_mod="sync")', 'argument "flush_mod"'),
    ('text: str = add.using(delay="1h").enqueue(1).result()', ""),
    ('add.enqueue("1")', 'incompatible type "str"; expected "int"'),
    ("number: int = add.enqueue(1).result()", 'expression has type "str"'),
    ("data: bytes = fetch.enqueue(url='a').result()", ""),
    ("fetch.using(priority=1).enqueue(uri='a')", 'argument "uri"'),
    ("handle: TaskHandle[object] = add.enqueue(1)", ""),
    ("called: bytes = fetch('a')", 'expression has type "Coroutine'),
]
BEGINNING = """from cairnlog import Store, Tasks, aio
from cairnlog.tasks import TaskHandle
tasks = Tasks("data")
@tasks.task
def add(number: int) -> str: return ""
@tasks.task(max_retries=1)
async def fetch(url: str) -> bytes: return b""
""".splitlines()


def test_a_wrong_option_is_an_error() -> None:
    program = "\n".join([*BEGINNING, *(call for call, _ in CALLS)])
    command = [sys.executable, "-m", "mypy", "--config-file=", "-c", program]
    checked = subprocess.run(command, capture_output=True, text=True, check=False)
    errors = [line for line in checked.stdout.splitlines() if ": error: " in line]
    assert all(error.startswith("<string>:") for error in errors), checked.stdout
    for number, (call, complaint) in enumerate(CALLS, len(BEGINNING) + 1):
        said = "\n".join(error for error in errors if error.startswith(f"<string>:{number}:"))
        assert complaint in said and bool(complaint) == bool(said), f"{call}: {checked.stdout}"


def names_in(nodes: Iterable[ast.AST | None]) -> set[str]:
    found = (part for node in nodes if node is not None for part in ast.walk(node))
    return {part.id for part in found if isinstance(part, ast.Name)}


def test_no_method_hides_a_name_of_its_class() -> None:
    """pyright looks up decorators and types in the class first. So in a class with a method named
    `property`, all fields with `@property` would be methods. mypy does not see this."""
    package = Path(cairnlog.__file__).parent
    kinds = [
        kind
        for path in [*package.glob("*.pyi"), *package.glob("*.py")]
        for kind in ast.walk(ast.parse(path.read_text()))
        if isinstance(kind, ast.ClassDef)
    ]
    assert "MessageView" in {kind.name for kind in kinds}
    for kind in kinds:
        methods = [
            part for part in kind.body if isinstance(part, ast.FunctionDef | ast.AsyncFunctionDef)
        ]
        used: set[str] = set()
        for method in methods:
            arguments = [
                part.annotation for part in ast.walk(method.args) if isinstance(part, ast.arg)
            ]
            used |= names_in([*method.decorator_list, method.returns, *arguments])
        assert used.isdisjoint(method.name for method in methods), kind.name


def test_each_annotation_exists_at_run_time() -> None:
    """Otherwise `inspect.signature` raises NameError. The adapters need their frameworks set up."""
    modules = [
        importlib.import_module(f"{package.__name__}.{module.name}")
        for package in (cairnlog, cairnlog.tasks)
        for module in pkgutil.iter_modules(package.__path__)
        if not module.ispkg
    ]
    own = [
        member
        for module in modules
        for _, member in inspect.getmembers(module, callable)
        if getattr(member, "__module__", None) == module.__name__
    ]
    methods = [it for kind in filter(inspect.isclass, own) for it in vars(kind).values()]
    annotated = [*own, *filter(inspect.isfunction, methods)]
    assert "body" in {name for it in annotated for name in inspect.get_annotations(it)}
