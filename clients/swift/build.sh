#!/bin/sh
# Builds throng_ffi.xcframework for iPhones, both simulators and Macs, which the package needs on a Mac. Needs Xcode.
#
# Needs: rustup target add aarch64-apple-ios aarch64-apple-ios-sim x86_64-apple-ios aarch64-apple-darwin
set -eu
cd "$(dirname "$0")"

staging=.build/throng
rm -rf "$staging" throng_ffi.xcframework
# Xcode copies the headers of all XCFrameworks into one directory, where two top-level module maps would collide.
mkdir -p "$staging/headers"
cp -R Sources/throng_ffi "$staging/headers"

# slice NAME TARGET...: one library with the architectures of these targets.
slice() {
    directory=$staging/$1
    shift
    mkdir "$directory"
    for target; do
        library=$(../ffi/library.sh "$target")
        ./check-symbols.sh "$library"
        xcrun strip -x -o "$directory/$target.a" "$library"
    done
    xcrun lipo -create "$directory"/*-apple-*.a -output "$directory/libthrong_ffi.a"
}
slice ios aarch64-apple-ios
slice simulator aarch64-apple-ios-sim x86_64-apple-ios
slice macos aarch64-apple-darwin

set --
for name in ios simulator macos; do
    set -- "$@" -library "$staging/$name/libthrong_ffi.a" -headers "$staging/headers"
done
xcodebuild -create-xcframework "$@" -output throng_ffi.xcframework
