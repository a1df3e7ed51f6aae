#!/bin/sh
# Checks the symbols of a static library, for Apple's systems or for Linux: `check-symbols.sh LIBRARY`. Exit code 1 unless
# - it exports every function of the C header, and nothing that is not throng's;
# - it imports nothing from SQLite;
# - the privacy manifest declares each "required reason" API that it imports.
set -eu
library=${1:?usage: check-symbols.sh LIBRARY}
sources=$(dirname "$0")/Sources
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export LC_ALL=C

# symbols FLAG: their names, without Mach-O's leading underscore or the suffixes of 64-bit variants.
symbols() {
    # Xcode's nm cannot read the newer bitcode that Rust embeds in its runtime.
    if command -v xcrun >/dev/null; then set -- xcrun nm --no-llvm-bc "$1"; else set -- nm "$1"; fi
    "$@" --extern-only "$library" >"$work/listing"
    awk 'NF && !/:$/ { print $NF }' "$work/listing" | sed 's/^_//; s/[$]INODE64$//; s/\(stat[a-z]*\)64$/\1/' | sort -u
}
symbols --defined-only >"$work/exports"
symbols --undefined-only >"$work/imports"

# api CATEGORY FUNCTIONS: the imports among these, unless the manifest has their category.
api() {
    grep -q "NSPrivacyAccessedAPICategory$1" "$sources/ThrongFFI/PrivacyInfo.xcprivacy" ||
        grep -xE "$2" "$work/imports" | sed "s/^/the privacy manifest lacks the category $1, for /"
}
{
    grep -vE '^(uniffi_throng_ffi_|ffi_throng_ffi_|UNIFFI_META_)' "$work/exports" | sed 's/^/it exports the foreign symbol /'
    grep -oE '(uni)?ffi_throng_ffi_[a-z0-9_]+' "$sources/throng_ffi/throng_ffi.h" | sort -u | comm -23 - "$work/exports" | sed 's/^/it lacks /'
    sed -n 's/^sqlite3/it imports &/p' "$work/imports"
    api FileTimestamp '[fl]?stat|fstatat|f?getattrlist(at|bulk)?'
    api DiskSpace 'f?statv?fs|f?getattrlist(at)?'
    api SystemBootTime mach_absolute_time
} >"$work/faults"
if [ -s "$work/faults" ]; then
    echo "$library has $(wc -l <"$work/faults") faults, among them:" >&2
    head -n 20 "$work/faults" >&2
    exit 1
fi
echo "$library exports $(wc -l <"$work/exports") symbols, all of them throng's"
