"""Compiles the programs in C, Java and Rust against the checkout of a build."""

import functools
import os
import pathlib
import shutil
import sys
import tempfile

from .cases import ROOT, Context

sys.path.append(str(ROOT / "tests"))

from harness import build_outputs  # It is in the directory of the tests.


@functools.cache
def place_of_programs() -> pathlib.Path:
    """A new directory for this run. Classes of an earlier one could be of other sources."""
    place = ROOT / "target" / "bench-programs"
    shutil.rmtree(place, ignore_errors=True)
    place.mkdir(parents=True)
    return place


@functools.cache
def folder_of(_binaries: pathlib.Path) -> pathlib.Path:
    """Each build has its own, for its library and its programs."""
    return pathlib.Path(tempfile.mkdtemp(dir=place_of_programs()))


@functools.cache
def compiled(context: Context, source: pathlib.Path, *flags: str) -> list[str]:
    """Compiles a program for the build of the context. Returns the command that runs it."""
    os.environ["CAIRNLOG_TARGET"] = str(context.binaries)
    checkout = context.package.parent
    folder = folder_of(context.binaries)
    if source.suffix == ".c":
        return build_outputs.c_program(source, folder, *flags, headers=checkout / "include")
    if source.suffix == ".java":
        return build_outputs.java_program(source, folder, *flags, checkout=checkout)
    # A program in C can have the same name.
    folder /= "rust"
    folder.mkdir(exist_ok=True)
    return build_outputs.rust_program(source, folder, "-O", *flags, checkout=checkout)
