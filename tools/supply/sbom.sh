#!/bin/sh
# Writes the software bill of materials of the product.
#
#     tools/supply/sbom.sh [FILE]                default: target/sbom/cairnlog.cdx.json
#
# The CycloneDX library is in target/sbom-venv. This installs nothing outside the checkout.
set -eu

root=$(cd "$(dirname "$0")/../.." && pwd)
output=${1:-$root/target/sbom/cairnlog.cdx.json}
"$root/tools/supply/venv.sh" sbom-venv requirements.txt
exec "$root/target/sbom-venv/bin/python" "$root/tools/supply/sbom.py" "$output"
