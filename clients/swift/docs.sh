#!/bin/sh
# Generates the API docs with DocC, and prints the directory to serve: `docs.sh [DIRECTORY]`, by default .build/docs.
# THRONG_SWIFT names the build directory of tests/build.sh, whose module is then reused.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
build=${THRONG_SWIFT:-$here/.build}
output=${1:-$build/docs}
tool="$here/toolchain.sh"

[ -n "${THRONG_SWIFT:-}" ] || "$tool" swift build --package-path "$here" --target Throng >&2
# The module cache records its real path, and `debug` is a link.
debug=$(cd "$build/debug" && pwd -P)
mkdir -p "$build/symbols"
target=$("$tool" swiftc -print-target-info | sed -n 's/.*"triple": "\(.*\)".*/\1/p')
"$tool" swift symbolgraph-extract -module-name Throng -target "$target" -I "$debug/Modules" -I "$here/Sources/throng_ffi" \
    -module-cache-path "$debug/ModuleCache" -skip-synthesized-members -output-dir "$build/symbols"
"$tool" docc convert --additional-symbol-graph-dir "$build/symbols" --fallback-display-name Throng \
    --fallback-bundle-identifier Throng --warnings-as-errors --output-path "$output" >&2
echo "$output"
