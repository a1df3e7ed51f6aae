#!/bin/sh
# Replaces a static library by one prelinked object that exports only throng's symbols: `prelink.sh LIBRARY TARGET`.
#
# A static library shares one namespace with the app. Without this step the app's linker could bind the app's calls to our SQLite, which
# has no foreign keys, or bind ours to the app's; and Rust's runtime would collide with that of another Rust library.
set -eu
library=${1:?usage: prelink.sh LIBRARY TARGET}
target=${2:?usage: prelink.sh LIBRARY TARGET}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# The functions of the C header, and the metadata from which bindings are generated.
printf '%s\n' 'uniffi_throng_ffi_*' 'ffi_throng_ffi_*' 'UNIFFI_META_*THRONG_FFI*' >"$work/exports"
# Link-time optimisation has put all Rust code into one member, so any of its symbols selects it and its dependencies.
root=ffi_throng_ffi_uniffi_contract_version
object=$work/throng_ffi.o

case $target in
*-apple-*)
    case $target in
    aarch64-apple-ios) platform=ios sdk=iphoneos minimum=${IPHONEOS_DEPLOYMENT_TARGET:?} ;;
    *-apple-ios | *-apple-ios-sim) platform=ios-simulator sdk=iphonesimulator minimum=${IPHONEOS_DEPLOYMENT_TARGET:?} ;;
    *-apple-darwin) platform=macos sdk=macosx minimum=${MACOSX_DEPLOYMENT_TARGET:-12.0} ;;
    *) echo "$target is not supported: use a target for iOS, its simulator or macOS" >&2 && exit 2 ;;
    esac
    case $target in aarch64-*) architecture=arm64 ;; *) architecture=${target%%-*} ;; esac
    sed 's/^/_/' "$work/exports" >"$work/mach-o"
    xcrun ld -r -S -arch "$architecture" -platform_version "$platform" "$minimum" "$(xcrun --sdk "$sdk" --show-sdk-version)" \
        -exported_symbols_list "$work/mach-o" -u "_$root" -o "$object" "$library"
    xcrun libtool -static -D -o "$work/library.a" "$object"
    ;;
*)
    # Section groups are dissolved, because the app's linker could discard one in favour of another library's.
    "${LD:-ld}" -r --force-group-allocation --undefined "$root" -o "$object" "$library"
    "${OBJCOPY:-objcopy}" --strip-debug --remove-section .llvmbc --remove-section .llvmcmd --wildcard --keep-global-symbols "$work/exports" "$object"
    "${AR:-ar}" rcsD "$work/library.a" "$object"
    ;;
esac
# Cargo's file is a hard link into its cache, which must keep the original.
rm "$library"
mv "$work/library.a" "$library"
