#!/bin/sh
# An observer for replays: `throng replay … --observer 'sh clients/swift/observer.sh'=2`, after clients/swift/tests/build.sh.
# THRONG_SWIFT is the build directory, if that script was given one.
here=$(dirname "$0")
exec "$here/toolchain.sh" "${THRONG_SWIFT:-$here/tests/.build}/debug/Observer"
