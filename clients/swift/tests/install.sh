#!/bin/sh
# Builds the example in DIRECTORY twice, against the archive and against a git URL of HEAD, and prints the two programs.
set -eu
into=$(cd "${1:?usage: install.sh DIRECTORY}" && pwd)
swift=$(cd "$(dirname "$0")/.." && pwd)

tar -xzf "$("$swift/package.sh" "$into")" -C "$into"
git init --quiet --bare "$into/throng.git"
git -C "$swift" push --quiet "$into/throng.git" HEAD:refs/heads/main
libraries=$into/throng-swift/lib

# example NAME DEPENDENCY
example() {
    mkdir "$into/$1"
    cp -R "$swift/examples/bot/Sources" "$into/$1"
    sed "s|\.package(name: [^)]*)|$2|" "$swift/examples/bot/Package.swift" >"$into/$1/Package.swift"
    "$swift/toolchain.sh" swift build --package-path "$into/$1" -Xlinker -L"$libraries" -Xlinker -rpath -Xlinker "$libraries" >&2
    echo "$into/$1/.build/debug/bot"
}

example from-archive '.package(name: "throng", path: "../throng-swift")'
example from-git ".package(url: \"file://$into/throng.git\", branch: \"main\")"
