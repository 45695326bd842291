#!/usr/bin/env bash
# Builds the starter for Spring Boot and its example into target/spring-N, and runs the tests in
# JUnit. The first argument N is the major version of Boot. Maven gets the others, for example:
#
#     tests/frameworks/spring/run.sh 4 -Dtest=TransactionTest
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
case ${1:-} in
  3) boot=(-Dspring-boot.version=3.5.16) ;;
  4) boot=() ;;
  *) echo "tests/frameworks/spring/run.sh: the first argument must be 3 or 4" >&2 && exit 2 ;;
esac
output=$root/target/spring-$1
shift

# Maven ends too soon to gain from the optimizing compiler.
export MAVEN_OPTS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC ${MAVEN_OPTS:-}"
# `make java` runs the tests of the Java package. The other modules ignore maven.test.skip.
exec mvn --batch-mode --no-transfer-progress --file "$root/tests/frameworks/spring/pom.xml" \
  "-Dmaven.repo.local=$root/target/m2" \
  "-Dcairnlog.native.dir=${CAIRNLOG_TARGET:-$root/target/debug}" \
  "-Dcairnlog.output=$output/java" "-Dcairnlog.spring.output=$output" -Dmaven.test.skip \
  -Dsurefire.failIfNoSpecifiedTests=false ${boot[@]+"${boot[@]}"} package "$@"
