#!/bin/sh
# Pins the packages that pip installs. For each requirements*.in, this writes a .txt file with the
# named packages, their dependencies and the hash of every archive, for all Python versions from
# 3.15 on. Pip then installs nothing else. Does the same for each package.json.
set -eu

root=$(cd "$(dirname "$0")/../.." && pwd)
venv=$root/target/lock-venv

[ -x "$venv/bin/uv" ] || {
    "${PYTHON:-python3}" -m venv "$venv"
    "$venv/bin/python" -m pip install --quiet --disable-pip-version-check uv==0.14.1
}

cd "$root"
for wanted in $(git ls-files '*requirements*.in'); do
    "$venv/bin/uv" pip compile --quiet --universal --python-version 3.15 --upgrade \
        --generate-hashes --no-header --no-annotate "$wanted" -o "${wanted%.in}.txt"
done
for folder in tools/supply ffi/examples/node; do
    (cd "$folder" && npm install --silent --package-lock-only --omit-lockfile-registry-resolved)
done
