#!/bin/sh
# Makes a virtual environment in target/ with the packages of a requirements file from
# tools/supply/.
#
#     tools/supply/venv.sh NAME FILE
set -eu

root=$(cd "$(dirname "$0")/../.." && pwd)
venv=$root/target/$1
requirements=$root/tools/supply/$2

# A complete environment has a copy of the requirements that it was made from.
if ! cmp -s "$requirements" "$venv/cairnlog-requirements.txt"; then
    [ -x "$venv/bin/python" ] || "${PYTHON:-python3}" -m venv "$venv"
    "$venv/bin/python" -m pip install --quiet --disable-pip-version-check -r "$requirements"
    cp "$requirements" "$venv/cairnlog-requirements.txt"
fi
