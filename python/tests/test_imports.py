"""Tools that freeze a program, such as PyInstaller, find only the imports of Python code."""

import re
from pathlib import Path

from conftest import run_program

NATIVE_IMPORT = re.compile(r'(?:\.|::)import\([^";]*"([\w.]+)"')


def test_the_package_imports_each_module_that_the_native_code_needs() -> None:
    sources = (Path(__file__).parents[1] / "src").rglob("*.rs")
    needed = {name for source in sources for name in NATIVE_IMPORT.findall(source.read_text())}
    assert {"cairnlog._bodies", "json"} <= needed
    imported = run_program("import sys, cairnlog; print(*sys.modules)").stdout.split()
    assert needed - set(imported) == set()
