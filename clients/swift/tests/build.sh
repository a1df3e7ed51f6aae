#!/bin/sh
# Builds the SDK, its tests, the scenario driver, the conformance adapter, the observer and the example, in one debug build.
# THRONG_LIBRARY names a libthrong_ffi that is already built, and THRONG_SWIFT another build directory.
set -eu
cd "$(dirname "$0")"

libraries=$(dirname "${THRONG_LIBRARY:-$(../../ffi/library.sh)}")
# A cached build plan would miss the new files of the SDK.
exec ../toolchain.sh swift build --build-tests --disable-build-manifest-caching --scratch-path "${THRONG_SWIFT:-.build}" -debug-info-format none \
    -Xlinker -L"$libraries" -Xlinker -rpath -Xlinker "$libraries"
