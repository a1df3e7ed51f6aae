#!/bin/sh
# Builds the Android library of clients/android, for Android 8 and later. Further arguments go to Gradle, such as publishToMavenLocal.
#
# Needs Gradle 9.3.1 or later, the Android SDK in ANDROID_HOME, the NDK (release 25 or later) in ANDROID_NDK_HOME, and:
#   rustup target add aarch64-linux-android armv7-linux-androideabi x86_64-linux-android
#
# Writes to target/: throng.aar, android-repository/ (a Maven repository with the AAR and its POM) and android-symbols/ (unstripped libraries).
set -eu
cd "$(dirname "$0")"
api=26
: "${ANDROID_NDK_HOME:?names the folder of the Android NDK}"
tools=$(echo "$ANDROID_NDK_HOME"/toolchains/llvm/prebuilt/*/bin)
[ -x "$tools/llvm-strip" ] || { echo "there is no NDK in $ANDROID_NDK_HOME" >&2; exit 1; }
command -v gradle >/dev/null || { echo "gradle is not on the PATH" >&2; exit 1; }

out=$PWD/target
rm -rf "$out/android" "$out/android-repository" "$out/android-symbols" "$out/throng.aar"

build() {
    abi=$1 target=$2 compiler=$3
    name=$(echo "$target" | tr a-z- A-Z_)
    # Android loads pages of 16 KB since 15, and packed relocations since 6: these are a thirtieth of the library.
    export "CARGO_TARGET_${name}_LINKER=$tools/$compiler$api-clang"
    export "CC_$(echo "$target" | tr - _)=$tools/$compiler$api-clang" "AR_$(echo "$target" | tr - _)=$tools/llvm-ar"
    # The build id matches a crash report with its symbols.
    flags="-C link-arg=-Wl,-z,max-page-size=16384 -C link-arg=-Wl,--pack-dyn-relocs=android -C link-arg=-Wl,--build-id=sha1"
    library=$(RUSTFLAGS=$flags ../ffi/library.sh "$target")
    mkdir -p "$out/android/jni/$abi" "$out/android-symbols/$abi"
    cp "$library" "$out/android-symbols/$abi/"
    "$tools/llvm-strip" -o "$out/android/jni/$abi/libthrong_ffi.so" "$library"
}
build arm64-v8a aarch64-linux-android aarch64-linux-android
build armeabi-v7a armv7-linux-androideabi armv7a-linux-androideabi
build x86_64 x86_64-linux-android x86_64-linux-android

(
    cd ../ffi
    set -- generate --language kotlin --no-format --out-dir "$out/android/bindings" "$out/android-symbols/arm64-v8a/libthrong_ffi.so"
    if [ -n "${THRONG_BINDGEN:-}" ]; then "$THRONG_BINDGEN" "$@"; else cargo run --locked --quiet --manifest-path bindgen/Cargo.toml -- "$@"; fi
)

gradle --no-daemon --project-dir ../android :library:publishReleasePublicationToBuildRepository "$@" >&2
cp "$out"/android-repository/*/*/*/throng-android/*/*.aar "$out/throng.aar"
echo "target/throng.aar"
