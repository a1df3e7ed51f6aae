#!/bin/sh
# Builds the library for phones and other languages, as small as it gets, and prints its path. `library.sh TARGET` builds for another
# machine, such as aarch64-linux-android; its Rust target must be installed, and its C compiler and linker be known to cargo.
# Apple targets get a static library, and so does any other with `library.sh --static [TARGET]`.
#
# Write the bindings of a language from this file, with throng-bindgen, before you strip it: they are made from its symbols.
set -eu
cd "$(dirname "$0")"

# SQLite and ring need no tables to unwind by: no panic passes through them.
flags="-fno-asynchronous-unwind-tables -fno-unwind-tables"
# GCC has it since release 12.
if ${CC:-cc} -Oz -x c -c /dev/null -o /dev/null 2>/dev/null; then flags="-Oz $flags"; fi
export CFLAGS="${CFLAGS:-} $flags"
# No absolute path may reach the library. Those of the workspace's own sources are relative, so clones that share a target directory
# get the same flags and reuse the dependencies.
sources="${CARGO_HOME:-$HOME/.cargo}"
output=$(cargo metadata --format-version 1 --no-deps | sed 's/.*"target_directory":"\([^"]*\)".*/\1/')
export RUSTFLAGS="${RUSTFLAGS:-} --remap-path-prefix=$sources/registry/src= --remap-path-prefix=$output=target"

kind=cdylib
if [ "${1:-}" = --static ]; then kind=staticlib && shift; fi
target=${1:-}
# The deployment targets are those of Package.swift. Without one, C is compiled for the newest system that Xcode knows.
case $target in
*-apple-ios*) kind=staticlib && export IPHONEOS_DEPLOYMENT_TARGET="${IPHONEOS_DEPLOYMENT_TARGET:-15.0}" ;;
*-apple-*) kind=staticlib && export MACOSX_DEPLOYMENT_TARGET="${MACOSX_DEPLOYMENT_TARGET:-12.0}" ;;
esac
# Relocations in short form are a thirtieth of the library. glibc knows them since 2.36: THRONG_PORTABLE=1 is for older machines.
if [ -z "$target${THRONG_PORTABLE:-}" ] && [ "$(getconf GNU_LIBC_VERSION 2>/dev/null | awk '{ split($2, v, "."); print (v[1] * 1000 + v[2] >= 2036) }')" = 1 ]; then
    RUSTFLAGS="$RUSTFLAGS -C link-arg=-Wl,-z,pack-relative-relocs"
fi
triple=${target:-$(rustc --print host-tuple)}
# Frame pointers make x86-64 code smaller: the unwind tables need no entry for each push and pop, and a stack access is a byte shorter.
# Android and iOS on ARM64 have them by default.
if [ "$triple" = x86_64-unknown-linux-gnu ]; then
    RUSTFLAGS="$RUSTFLAGS -C force-frame-pointers=yes"
fi
# Identical code folding needs LLD: Android's linker, and the one that Rust's own builds bring for x86-64 Linux.
# Some compilers ask for a second symbol hash table, which neither glibc nor Android 6 and later reads.
fold="-C link-arg=-Wl,--icf=all -C link-arg=-Wl,-O2 -C link-arg=-Wl,--hash-style=gnu"
case $triple in
*-android*) ;;
x86_64-unknown-linux-gnu) [ -x "$(rustc --print sysroot)/lib/rustlib/x86_64-unknown-linux-gnu/bin/gcc-ld/ld.lld" ] || fold= ;;
*) fold= ;;
esac
# The store needs neither full-text search nor the blob interface on which it is built.
LIBSQLITE3_FLAGS="$(sed -n 's/^LIBSQLITE3_FLAGS = "\(.*\)"$/\1/p' ../../.cargo/config.toml) -USQLITE_ENABLE_FTS5 -DSQLITE_OMIT_INCRBLOB"
# SQLite uses neither memory-mapped reads nor sorter threads unless asked to, and the store never asks.
export LIBSQLITE3_FLAGS="$LIBSQLITE3_FLAGS -DSQLITE_MAX_MMAP_SIZE=0 -DSQLITE_MAX_WORKER_THREADS=0"
# shellcheck disable=SC2086 # $fold is a list of flags.
cargo rustc --locked --profile sdk --lib --crate-type "$kind" ${target:+--target "$target"} -- $fold >&2

built="$output/${target:+$target/}sdk"
case $kind:$triple in
staticlib:*) library=$built/libthrong_ffi.a && ./prelink.sh "$library" "$triple" >&2 ;;
*-apple-*) library=$built/libthrong_ffi.dylib ;;
*) library=$built/libthrong_ffi.so ;;
esac
echo "$library"
