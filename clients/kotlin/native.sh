#!/bin/sh
# Puts the native library and its bindings into a folder, for Maven. Builds them unless THRONG_LIBRARY and THRONG_BINDGEN name them.
set -eu
into=$1
cd "$(dirname "$0")/../ffi"

# The artifact may go to older machines.
library=${THRONG_LIBRARY:-$(THRONG_PORTABLE=1 ./library.sh)}
bindgen() {
    if [ -n "${THRONG_BINDGEN:-}" ]; then
        "$THRONG_BINDGEN" "$@"
    else
        cargo run --locked --quiet --manifest-path bindgen/Cargo.toml -- "$@"
    fi
}

# Maven compiles again what is newer than its classes.
stamp=$into/native.stamp
if [ -e "$stamp" ] && [ "$stamp" -nt "$library" ] && [ "$stamp" -nt "$0" ]; then exit; fi

# As JNA calls this machine.
os=$(uname -s | tr '[:upper:]' '[:lower:]')
arch=$(uname -m | sed 's/x86_64/x86-64/; s/arm64/aarch64/')
mkdir -p "$into/native/$os-$arch"
bindgen generate --language kotlin --no-format --out-dir "$into/bindings" "$library"
cp "$library" "$into/native/$os-$arch/"
# Apple's strip refuses to remove the global symbols of a dynamic library.
case $os in darwin) only=-x ;; *) only= ;; esac
strip $only "$into/native/$os-$arch/$(basename "$library")"
touch "$stamp"
