#!/bin/sh
# Builds throng_ffi.xcframework for iPhones, the simulator and Macs, which the package needs on a Mac. Needs Xcode.
#
# Needs: rustup target add aarch64-apple-ios aarch64-apple-ios-sim aarch64-apple-darwin
set -eu
cd "$(dirname "$0")"

made=.build/throng
rm -rf "$made" throng_ffi.xcframework && mkdir -p "$made"
set --
for target in aarch64-apple-ios aarch64-apple-ios-sim aarch64-apple-darwin; do
    library=$(../ffi/library.sh "$target")
    mkdir -p "$made/$target"
    strip -S -x -o "$made/$target/libthrong_ffi.a" "$library"
    set -- "$@" -library "$made/$target/libthrong_ffi.a" -headers Sources/throng_ffi
done
xcodebuild -create-xcframework "$@" -output throng_ffi.xcframework
