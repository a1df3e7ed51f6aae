#!/bin/sh
# Runs a Swift tool, or a program built with Swift: directly if `swift` is on the PATH, and otherwise in the root of .ci/swift-root.
if command -v swift >/dev/null; then exec "$@"; fi
exec "$(dirname "$0")/../../.ci/swift-root" run "$@"
