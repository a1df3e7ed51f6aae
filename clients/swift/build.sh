#!/bin/sh
# Makes what the package needs beside its sources, on a Mac with Xcode: throng_ffi.xcframework for iPhones, the simulator and Macs, and the
# bindings in Sources/ThrongFFI.
#
# Needs: rustup target add aarch64-apple-ios aarch64-apple-ios-sim aarch64-apple-darwin
set -eu
cd "$(dirname "$0")"

made=.build/throng
rm -rf "$made" throng_ffi.xcframework && mkdir -p "$made/headers"
set --
for target in aarch64-apple-ios aarch64-apple-ios-sim aarch64-apple-darwin; do
    library=$(../ffi/library.sh "$target")
    [ -e "$made/headers/throng_ffi.h" ] || {
        cargo run --locked --quiet --manifest-path ../ffi/bindgen/Cargo.toml -- generate --language swift --no-format --out-dir "$made" "$library"
        mv "$made/throng_ffi.h" "$made/headers/"
        mv "$made/throng_ffi.modulemap" "$made/headers/module.modulemap"
        mv "$made/ThrongFFI.swift" Sources/ThrongFFI/
    }
    mkdir -p "$made/$target"
    strip -S -x -o "$made/$target/libthrong_ffi.a" "$library"
    set -- "$@" -library "$made/$target/libthrong_ffi.a" -headers "$made/headers"
done
xcodebuild -create-xcframework "$@" -output throng_ffi.xcframework
