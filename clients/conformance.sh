#!/usr/bin/env bash
# Builds the conformance suite, an SDK and its adapter, and runs the client cases; see docs/conformance-adapters.md.
set -euo pipefail

sdk=${1:-}
case $sdk in
rust) targets=(--bin throng-adapter) ;;
typescript | chromium) targets=() ;;
python | kotlin | swift) targets=(--lib --bin throng-bindgen) ;;
*) echo "usage: $0 rust|typescript|chromium|python|kotlin|swift [options of \`throng-conformance client\`]" >&2 && exit 2 ;;
esac
targets+=(--bin throng-conformance)

clients=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
target=$(cd "$clients" && cargo metadata --format-version 1 --no-deps | sed 's/.*"target_directory":"\([^"]*\)".*/\1/')
(cd "$clients" && cargo build --locked --profile ci --workspace "${targets[@]}")
library=$target/ci/libthrong_ffi.so
[ "$(uname)" != Darwin ] || library=${library%.so}.dylib
bindgen=$target/ci/throng-bindgen

# Only the report goes to stdout. Kotlin and Swift share their builds with the test `languages`.
case $sdk in
rust)
    adapter=("$target/ci/throng-adapter")
    ;;
typescript | chromium)
    [ -d "$clients/web/node_modules" ] || npm --prefix "$clients/web" ci
    adapter=(node "$clients/web/scripts/program.mjs" adapter)
    [ "$sdk" = typescript ] || adapter+=(--chromium)
    ;;
python)
    build=$target/tmp/python-adapter
    rm -rf "$build" && mkdir -p "$build/throng/_native"
    cp "$clients"/python/throng/*.py "$build/throng"
    cp "$library" "$build/throng/_native"
    (cd "$clients" && "$bindgen" generate --language python --no-format --out-dir "$build/throng/_native" "$library")
    echo 'from .throng import *' >"$build/throng/_native/__init__.py"
    adapter=(env "PYTHONPATH=$build" python3 "$clients/python/scripts/adapter.py")
    ;;
kotlin)
    build=$target/tmp/kotlin
    mvn --quiet --batch-mode --file "$clients/kotlin" -Dthrong.build="$build" -Dthrong.library="$library" -Dthrong.bindgen="$bindgen" -DskipTests package
    adapter=(java --enable-native-access=ALL-UNNAMED -XX:+UseSerialGC -XX:TieredStopAtLevel=1
        -cp "$build/test-classes:$build/classes:$build/libraries/*" throng.adapter.AdapterKt)
    ;;
swift)
    export CARGO_TARGET_DIR=$target
    THRONG_SWIFT=$target/tmp/swift THRONG_LIBRARY=$library "$clients/swift/tests/build.sh"
    adapter=("$clients/swift/toolchain.sh" "$target/tmp/swift/debug/Adapter")
    ;;
esac >&2

exec "$target/ci/throng-conformance" client "${@:2}" -- "${adapter[@]}"
