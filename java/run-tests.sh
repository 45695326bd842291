#!/usr/bin/env bash
# Builds and tests the Java package, under -Xcheck:jni, with the native library that is in
# CAIRNLOG_TARGET (default target/debug). The script writes only to target/ of the checkout. It
# passes its arguments to Maven, for example: java/run-tests.sh -Dtest=RoundTripTest
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
# shellcheck source=tests/harness/systems.sh
. "$root/tests/harness/systems.sh"
built=${CAIRNLOG_TARGET:-$root/target/debug}
output=$root/target/java
repository=$root/target/m2
log=$output/verify.log
mkdir -p "$output" "$repository"
# Otherwise the search below would find complaints of an earlier run.
rm -rf "$output/surefire-reports"

if ! [[ -f $built/$(shared_library cairnlog_jni) ]]; then
  echo "java/run-tests.sh: the native library is missing: make programs" >&2
  exit 1
fi

uses_linux || echo "LEFT OUT: leaks of threads, descriptors and mappings in Java:" \
  "the search needs Linux, for /proc"

# Maven ends too soon to gain from the optimizing compiler. The JVM of the tests still has it.
export MAVEN_OPTS="-XX:TieredStopAtLevel=1 ${MAVEN_OPTS:-}"
status=0
mvn --batch-mode --no-transfer-progress --file "$root/java/pom.xml" \
  "-Dmaven.repo.local=$repository" "-Dcairnlog.native.dir=$built" \
  verify "$@" 2>&1 | tee "$log" || status=$?
((status == 0)) || exit "$status"

# The JVM wants this line in a jar that is started as a program.
mkdir -p "$output/manifest"
(cd "$output/manifest" && jar xf "$output"/cairnlog-*[0-9].jar META-INF/MANIFEST.MF)
if ! grep -q '^Enable-Native-Access: ALL-UNNAMED' "$output/manifest/META-INF/MANIFEST.MF"; then
  echo "java/run-tests.sh: the manifest of the jar lacks Enable-Native-Access" >&2
  exit 1
fi

# The JVM prints its complaints about JNI into the stream that it shares with Surefire. Surefire
# takes them for damage, and writes them to .dumpstream files.
complaints='(WARNING|FATAL ERROR) in native method|JNI call made|WARNING: JNI'
if grep -rEn --include='*.log' --include='*.txt' --include='*.dumpstream' \
  "$complaints" "$log" "$output/surefire-reports"; then
  echo "java/run-tests.sh: -Xcheck:jni complains, see above" >&2
  exit 1
fi
