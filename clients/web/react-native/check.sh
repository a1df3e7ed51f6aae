#!/usr/bin/env bash
# Bundles the packed SDK with Metro, compiles the bundle with React Native's hermesc, and runs it in the Hermes VM against a real cluster.
# Usage: THRONG=PATH_OF_THRONG check.sh    Needs x86-64 Linux and Node. Exits 1 if anything fails.
set -euo pipefail
THRONG=$(readlink -f "${THRONG:?set THRONG to the server binary}")
export THRONG
trap 'exit 1' ERR
cd "$(dirname "$0")"

for project in .. .; do
  [ "$project/node_modules/.package-lock.json" -nt "$project/package-lock.json" ] || (cd "$project" && npm ci --ignore-scripts)
done
sdk=node_modules/@throng/client
rm -rf build "$sdk"
mkdir -p build "$sdk"
(cd .. && npm pack --loglevel=warn --pack-destination react-native/build)
tar -xzf build/throng-client-*.tgz -C "$sdk" --strip-components=1

node_modules/.bin/metro build app/index.tsx --platform android --out build/app.js --source-map --minify false --max-workers 1 >build/metro.log
node_modules/hermes-compiler/hermesc/linux64-bin/hermesc -w -O -emit-binary -out build/app.hbc build/app.js
node prepare.js
../node_modules/.bin/tsc --project .
node --test host/chat.test.ts
