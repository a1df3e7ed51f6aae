#!/bin/sh
# Packs the Swift package with its native library into DIRECTORY/throng-swift.tar.gz, and prints that path: `package.sh DIRECTORY`.
# On Linux, THRONG_LIBRARY names a libthrong_ffi.so that is already built.
set -eu
output=$(mkdir -p "${1:?usage: package.sh DIRECTORY}" && cd "$1" && pwd)/throng-swift.tar.gz
cd "$(dirname "$0")"

staging=$(mktemp -d)
trap 'rm -rf "$staging"' EXIT
package=$staging/throng-swift
mkdir "$package"
cp -R Package.swift Sources ../../LICENSE-APACHE ../../LICENSE-MIT "$package"
if [ "$(uname -s)" = Darwin ]; then
    ./build.sh >&2
    cp -R throng_ffi.xcframework "$package"
else
    # The archive may go to older machines.
    library=${THRONG_LIBRARY:-$(THRONG_PORTABLE=1 ../ffi/library.sh)}
    mkdir "$package/lib"
    strip -o "$package/lib/libthrong_ffi.so" "$library"
fi
tar -czf "$output" -C "$staging" throng-swift
echo "$output"
