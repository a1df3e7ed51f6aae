#!/bin/bash
# Checks the Android library and the sample on Linux, without the Android SDK or the NDK. Exits with 1 on any failure.
# Needs Java 25 and micromamba. THRONG, THRONG_LIBRARY and THRONG_BINDGEN name throng, libthrong_ffi.so and throng-bindgen.
# Screenshots go to ${CARGO_TARGET_DIR:-target}/android/run/screenshots. Nothing that it builds may be shipped.
set -euo pipefail
cluster='' work=''
finish() {
    local code=$?
    if [ -n "$cluster" ]; then kill "$cluster" && wait "$cluster"; fi || true
    if [ -d "$work/daemon" ]; then gradle --stop; fi || true
    exit $((code != 0))
}
trap finish EXIT

fail() {
    echo "$1" >&2
    exit 1
}

for name in THRONG THRONG_LIBRARY THRONG_BINDGEN; do
    [ -f "${!name:-}" ] || fail "$name must name a file"
    export "$name=$(realpath "${!name}")"
done
cd "$(dirname "$0")/../.."
work=$(realpath -m "${CARGO_TARGET_DIR:-target}/android")
run=$work/run
export THRONG_ANDROID_WORK=$work ANDROID_HOME=$work/sdk
unset ANDROID_SDK_ROOT
edges=''

# The daemon has its own registry, so that `--stop` ends no other.
gradle() {
    "$work/gradle/bin/gradle" --project-dir clients/android --init-script "$PWD/clients/android/check/init.gradle" --console=plain \
        --project-cache-dir "$work/cache" "-Dorg.gradle.daemon.registry.base=$work/daemon" \
        '-Dorg.gradle.jvmargs=-Xmx4g -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:ReservedCodeCacheSize=400m' \
        -Pandroid.builder.sdkDownload=false -Pkotlin.compiler.execution.strategy=in-process "-Pkotlin.project.persistent.dir=$work/cache" \
        "-Pthrong.native=$work/native" "-Pthrong.edges=$edges" "$@" </dev/null
}

# must_fail TEXT ARGUMENT...
must_fail() {
    local output
    if output=$(gradle "${@:2}" 2>&1); then fail "gradle ${*:2} has succeeded"; fi
    [[ $output == *"$1"* ]] || fail "gradle ${*:2} has failed without \"$1\": $output"
}

# must_contain FILE TEXT...
must_contain() {
    local text
    for text in "${@:2}"; do grep -qF -- "$text" "$1" || fail "$1 lacks $text"; done
}

[ -x "$work/gradle/bin/gradle" ] || micromamba create --yes --quiet --prefix "$work/gradle" --channel conda-forge --no-deps gradle=9.3.1
if ! cmp -s clients/android/check/sdk.sh "$work/sdk/sdk.sh"; then
    rm -rf "$work/sdk"
    gradle copyFramework
    clients/android/check/sdk.sh "$work/android-all.jar" "$work/sdk"
    cp clients/android/check/sdk.sh "$work/sdk"
fi
rm -rf "$run" "$work/native"
mkdir -p "$run"/{assets,screenshots}
(cd clients/ffi && "$THRONG_BINDGEN" generate --language kotlin --no-format --out-dir "$work/native/bindings" "$THRONG_LIBRARY")

# `throng up` prints its first line when it is ready.
exec 3< <(exec "$THRONG" up --dir "$run/cluster" 2>"$run/cluster.log")
cluster=$!
read -r -t 180 -u 3 || fail "throng up did not become ready: see $run/cluster.log"
description=$(tr -d ' \n' <"$run/cluster/cluster.json")
edges=$(sed 's/.*"edges":\[\([^]]*\)\].*/\1/; s/"//g' <<<"$description")
cp "$(grep -o '"ca_cert":"[^"]*' <<<"$description" | cut -d '"' -f 4)" "$run/assets/ca.pem"

# Each class is one process of the app, and continues with the files of the preceding one.
for process in FirstStart WorkerStart OfflineStart; do gradle :sample:testDebugUnitTest --tests "*.${process}Test"; done
kill "$cluster" && wait "$cluster"
cluster=''

gradle ktlint :sample:apiLevel :library:generatePomFileForReleasePublication :sample:assembleRelease
must_fail 'Application.getProcessName' :sample:apiLevelCanary
must_contain "$work/build/library/publications/release/pom-default.xml" '<type>aar</type>' jna work-runtime lifecycle-process coroutines-android
must_contain "$work/build/sample/outputs/mapping/release/seeds.txt" com.sun.jna.Native throng.ffi.UniffiLib \
    throng.android.{OutboxWorker,DeviceWorker,ReplyReceiver}

must_fail 'is not an NDK build' :library:bundleReleaseAar
for abi in arm64-v8a armeabi-v7a x86_64; do install -D "$THRONG_LIBRARY" "$work/native/jni/$abi/libthrong_ffi.so"; done
must_fail 'is not an NDK build' :library:verifyNativeLibraries
# Compose's libraries are real NDK builds. They pass that check, but the substitute SDK still yields no release.
(cd "$run" && jar -xf "$work"/build/sample/outputs/apk/release/*.apk lib)
for abi in arm64-v8a armeabi-v7a x86_64; do cp "$run/lib/$abi/libandroidx.graphics.path.so" "$work/native/jni/$abi/libthrong_ffi.so"; done
must_fail 'against the substitute SDK' :library:bundleReleaseAar
rm -r "$work/native/jni"
echo "The Android checks have passed."
