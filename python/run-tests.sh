#!/bin/sh
# Builds the Python package, puts it into the checkout's own virtual environment, and runs all its
# tests: pytest (with the examples and the docstrings), mypy --strict, stubtest,
# and the help in the type stub.
#
#   python/run-tests.sh [debug|release] [arguments for pytest]
#   python/run-tests.sh build [debug]    only builds and installs the package, in release
#   python/run-tests.sh test [arguments] only runs pytest on the package that is installed
#   python/run-tests.sh types            only checks the types of that package
#   python/run-tests.sh environment      only makes the virtual environment
#
# Nothing is installed outside the checkout. CARGO_TARGET_DIR is respected; the environment is
# target/venv unless CAIRNLOG_VENV names another. If CAIRNLOG_TARGET is set, as by the Makefile,
# the library for debug is already built.
set -eu

root=$(cd "$(dirname "$0")/.." && pwd)
# shellcheck source=tests/harness/systems.sh
. "$root/tests/harness/systems.sh"
venv=${CAIRNLOG_VENV:-$root/target/venv}
requirements=$root/python/requirements-dev.txt

profile=debug
steps='install_package run_pytest check_types'
case "${1:-}" in
    debug | release) profile=$1; shift ;;
    build) profile=${2:-release}; steps=install_package ;;
    test) steps=run_pytest; shift ;;
    types) steps=check_types ;;
    environment) steps= ;;
esac

# The environment is complete when it holds a copy of the requirements it was made from.
if ! cmp -s "$requirements" "$venv/cairnlog-requirements.txt"; then
    python=${PYTHON:-python3}
    "$python" -c 'import sys; sys.exit(sys.version_info < (3, 15))' || {
        echo "cairnlog needs Python 3.15 or later; PYTHON=... names one" >&2
        exit 1
    }
    [ -x "$venv/bin/python" ] || "$python" -m venv "$venv"
    # The tests import few of these modules. Python compiles each at its first import.
    "$venv/bin/python" -m pip install --quiet --disable-pip-version-check --no-compile \
        -r "$requirements"
    cp "$requirements" "$venv/cairnlog-requirements.txt"
fi

VIRTUAL_ENV=$venv PATH=$venv/bin:$PATH
export VIRTUAL_ENV PATH
unset PYTHONHOME CONDA_PREFIX

install_package() {
    # The commands and variables of the Makefile, so that nothing is compiled again.
    cd "$root"
    export PYO3_BUILD_EXTENSION_MODULE=1 PYO3_NO_PYTHON=1
    if [ "$profile" = release ]; then
        "${CARGO:-cargo}" build --quiet --workspace --locked --lib --release
    elif [ -z "${CAIRNLOG_TARGET:-}" ]; then
        "${CARGO:-cargo}" programs --quiet
    fi

    # The environment imports the package from the sources. Renamed into place: it may be in use.
    # The name of an extension ends with .so on macOS, too.
    module=$root/python/cairnlog/_native.abi3.so
    built=${CARGO_TARGET_DIR:-$root/target}/$profile/$(shared_library _native)
    cmp -s "$built" "$module" || { cp "$built" "$module.new" && mv "$module.new" "$module"; }
    packages=$("$venv/bin/python" -c 'import site; print(site.getsitepackages()[0])')
    echo "$root/python" >"$packages/cairnlog.pth"
}

run_pytest() {
    cd "$root/python"
    python -m pytest "$@"
}

check_types() {
    cd "$root/python"
    python ../tools/bindings/stub.py --check
    python -m mypy
    DJANGO_SETTINGS_MODULE=django.conf.global_settings python -m mypy.stubtest \
        --mypy-config-file pyproject.toml --allowlist tests/stubtest-allowlist.txt cairnlog
}

for step in $steps; do
    "$step" "$@"
done
