#!/bin/sh
# Names all programs that `make demo` or a tier of the tests misses here, before anything is built.
#
#     tests/harness/needs.sh demo|test|check|test-long
#
# Ends with 1 if nothing can run without one of them. Writes the others to target/missing, a line
# each: the part of the tests that is left out, and why, with the command that installs the program.
set -u

act=$1
root=$(cd "$(dirname "$0")/../.." && pwd)
python=${PYTHON:-python3}

# program | acts | part that is left out without it, or - | Debian | Fedora | macOS | what for
table='cargo|all|-|-|-|-|Rust 1.100 or later, for everything
cc|all|-|build-essential|gcc|-|GCC 16 or another compiler of C23, for everything
python3|all|-|python3.15|python3.15|python@3.15|Python 3.15 or later, for everything
c++|tiers|-|build-essential|gcc-c++|-|GCC 16 or another compiler of C++23, for the tests
venv|tiers|-|python3.15-venv|python3.15|python@3.15|the tests in Python
git|tiers|-|git|git|git|the tests that look through all files
cmake|check test-long|-|cmake|cmake|cmake|CMake 4.4 or later, for the installed C library
pkg-config|check test-long|-|pkg-config|pkgconf-pkg-config|pkgconf|the installed C library
rustup|check test-long|-|-|-|-|more components of the compiler
npm|check|-|npm|nodejs-npm|node|the lints of JavaScript, with Node.js 26 or later
strace|check|strace|strace|strace|-|the trace of system calls
systemd-analyze|check|strace|systemd|systemd|-|the system calls that a service may make
valgrind|test-long|valgrind|valgrind|valgrind|valgrind|the counts of instructions
npm|test-long|node|npm|nodejs-npm|node|the example in Node.js 26 or later
zstd|test-long|compressors|zstd|zstd|zstd|another decoder for bodies with zstd
lz4|test-long|compressors|lz4|lz4|lz4|another decoder for bodies with LZ4
chromium|test-long|chromium|chromium|chromium|chromium|the web page and site; CHROMIUM=... names one
doxygen|test-long|doxygen|doxygen|doxygen|doxygen|the reference of C and C++ in the site
go|check test-long|go|golang-go|golang|go|the example in Go and its lints, with Go 1.27 or later
postgres|test-long|databases|postgresql|postgresql-server|postgresql|the outbox with PostgreSQL
mariadbd|test-long|databases|mariadb-server-core|mariadb-server|mariadb|the outbox with MariaDB
my_print_defaults|test-long|databases|mariadb-client-core|mariadb|mariadb|the setup of MariaDB
sqlite3.h|test-long|databases|libsqlite3-dev|sqlite-devel|sqlite|the outbox in C
Python.h|test-long|databases|python3.15-dev|python3.15-devel|python@3.15|the outbox in uWSGI
javac|all|java|openjdk-25-jdk|java-latest-openjdk-devel|openjdk|Java, with a JDK 25 or later
mvn|check test-long|java|maven|maven|maven|Java and stock RocketMQ, with Maven 3.10 or later'

works() {
    case $1 in
    python3) "$python" -c 'import sys; sys.exit(sys.version_info < (3, 15))' ;;
    venv) "$python" -c 'import ensurepip, venv' ;;
    cc) echo 'constexpr int one = 1;' | cc -xc -std=c23 -fsyntax-only - ;;
    c++) echo '#include <print>' | c++ -xc++ -std=c++23 -E - ;;
    # macOS has this command even if the program behind it is not installed.
    git) git --version ;;
    cmake) cmake --version | grep -E 'version (4\.([4-9]|[1-9][0-9])|[5-9])' ;;
    npm) command -v npm && node --version | grep -E '^v(2[6-9]|[3-9][0-9])' ;;
    chromium) command -v "${CHROMIUM:-chromium}" ;;
    javac) javac --release 25 -version ;;
    mvn) mvn --batch-mode --version | grep -E 'Apache Maven (3\.[1-9][0-9]|[4-9])' ;;
    postgres) command -v postgres || ls /usr/lib/postgresql/*/bin/postgres ;;
    mariadbd) command -v mariadbd || ls /usr/sbin/mariadbd ;;
    sqlite3.h) pkg-config --exists sqlite3 ;;
    Python.h)
        ls "$("$python" -c 'import sysconfig; print(sysconfig.get_path("include"))')/Python.h"
        ;;
    go) go version | grep -E 'go1\.(2[7-9]|[3-9][0-9])' ;;
    *) command -v "$1" ;;
    esac >/dev/null 2>&1
}

# The command that installs packages on this system.
if [ "$(uname -s)" = Darwin ]; then
    install='brew install'
elif command -v dnf >/dev/null; then
    install='sudo dnf install'
else
    install='sudo apt-get install'
fi

mkdir -p "$root/target"
: >"$root/target/missing"
necessary=
optional=
packages=
while IFS='|' read -r program acts part debian fedora macos purpose; do
    case " $acts " in
    ' all ' | *" $act "*) ;;
    ' tiers ') [ "$act" != demo ] || continue ;;
    *) continue ;;
    esac
    works "$program" && continue
    case $install in
    brew*) package=$macos ;;
    *dnf*) package=$fedora ;;
    *) package=$debian ;;
    esac
    case "$packages " in *" $package "*) ;; *) packages="$packages $package" ;; esac
    line=$(printf '  %-10s  %s' "$program" "$purpose")
    if [ "$part" = - ]; then
        necessary="$necessary$line
"
    else
        optional="$optional$line
"
        echo "$part|$purpose: $program is not installed: $install $package" >>"$root/target/missing"
    fi
done <<END
$table
END

[ -n "$necessary$optional" ] || exit 0
{
    [ -z "$necessary" ] || printf 'make %s needs programs that are missing:\n%s' "$act" "$necessary"
    [ -z "$optional" ] || printf 'Left out, because programs are missing:\n%s' "$optional"
    echo 'Install them with'
    packages=$(echo "$packages" | sed 's/ -//g')
    [ -z "$packages" ] || echo "  $install$packages"
    case $necessary in
    *' cargo '* | *' rustup '*)
        echo "  curl --proto '=https' --tlsv1.2 -sSf https://sh.rustup.rs | sh"
        ;;
    esac
    case $install$necessary in
    brew*' cc '*) echo '  xcode-select --install' ;;
    esac
} >&2
[ -z "$necessary" ]
