#!/bin/sh
# Installs the C library: header, shared and static library, pkg-config file, CMake package.
#
#     ffi/install.sh PREFIX BUILD_DIR [cairnlog-lite]
#
# BUILD_DIR holds libcairnlog.so (or libcairnlog.dylib for macOS) and libcairnlog.a, usually
# target/release. The third argument chooses the small library, which can stand beside the full one.
# DESTDIR, if set, is put before PREFIX. Installing again over an installation is fine.
set -eu

name=${3:-cairnlog}
case $#-$name in
2-cairnlog | 3-cairnlog) target=install built=$2/libcairnlog ;;
3-cairnlog-lite) target=install-lite built=$2/libcairnlog_lite ;;
*) echo "usage: $0 PREFIX BUILD_DIR [cairnlog-lite]" >&2 && exit 2 ;;
esac
source=$(cd "$(dirname "$0")/.." && pwd)
suffix=so
[ -f "$built.dylib" ] && suffix=dylib
shared=lib$name.$suffix
for library in "$built.$suffix" "$built.a"; do
    if [ ! -f "$library" ]; then
        echo "$0: $library is missing: make $target builds it" >&2
        exit 1
    fi
done

version=$(sed -n 's/^#define CAIRN_VERSION_STRING "\(.*\)"$/\1/p' "$source/include/cairnlog.h")
if [ "$suffix" = so ]; then
    numbered=$shared.$version linked=$shared.0 soname=$shared.0 system=
else
    numbered=lib$name.$version.dylib linked=lib$name.0.dylib
    soname=@rpath/$linked system=-liconv
fi
prefix=${DESTDIR:-}$1

# Writes a template with its placeholders filled.
fill() {
    sed -e "s/@NAME@/$name/g" -e "s/@VERSION@/$version/g" -e "s/@SHARED@/$numbered/g" \
        -e "s|@SONAME@|$soname|g" -e "s/@SYSTEM@/$system/g" "$1" >"$2"
    chmod 644 "$2"
}

mkdir -p "$prefix/include" "$prefix/lib/pkgconfig" "$prefix/lib/cmake/$name" \
    "$prefix/share/doc/$name"
install -m 644 "$source/include/cairnlog.h" "$source/include/cairnlog.hpp" "$prefix/include"
install -m 755 "$built.$suffix" "$prefix/lib/$numbered"
ln -sf "$numbered" "$prefix/lib/$linked"
ln -sf "$linked" "$prefix/lib/$shared"
install -m 644 "$built.a" "$prefix/lib/lib$name.a"
install -m 644 "$source/LICENSE" "$prefix/share/doc/$name/LICENSE"
fill "$source/ffi/cairnlog.pc.in" "$prefix/lib/pkgconfig/$name.pc"
for file in Config.cmake ConfigVersion.cmake; do
    fill "$source/ffi/cmake/cairnlog$file" "$prefix/lib/cmake/$name/$name$file"
done
