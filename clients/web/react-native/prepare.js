// Audits the globals that the SDK uses, and writes the manual's example and the script for Hermes 0.12 to build/.
const assert = require('node:assert/strict');
const { readFileSync, writeFileSync } = require('node:fs');
const { parseSync, transformSync, traverse } = require('@babel/core');

const read = (path) => readFileSync(path, 'utf8');
const plain = { configFile: false, babelrc: false };

/** The language, and the globals of Hermes and of React Native's setup. */
const PROVIDED = `undefined Infinity globalThis Array ArrayBuffer BigInt BigUint64Array Boolean DataView Date Error JSON Map Math Number Object Promise
  Reflect RegExp Set String Symbol TypeError Uint8Array WeakMap WeakSet encodeURIComponent Intl TextEncoder atob btoa
  AbortController AbortSignal WebSocket XMLHttpRequest console fetch navigator performance queueMicrotask structuredClone window
  setTimeout clearTimeout setInterval clearInterval`;
/** Used only after a test for their presence, by `indexedStore`, or by `download`, which a native client replaces. */
const UNREACHED = 'BroadcastChannel ReadableStream WebTransport document indexedDB localStorage';
const known = `${PROVIDED} ${UNREACHED}`.split(/\s+/);
for (const entry of ['react-native', 'react', 'inbox', 'notifications', 'push']) {
  traverse(parseSync(read(`node_modules/@throng/client/dist/${entry}.js`), plain), {
    Program({ scope }) {
      const unknown = Object.keys(scope.globals).filter((name) => !known.includes(name));
      assert.deepEqual(unknown, [], `${entry}.js uses globals that React Native may lack: ${unknown}`);
    },
  });
}

const examples = [...read('../../../docs/clients/react-native.md').matchAll(/^```tsx\n(.*?)^```/gms)].map(([, code]) => code);
assert.ok(examples.length > 0, 'the manual has no example');
writeFileSync('build/manual.tsx', examples.join('\n'));

// Metro keeps classes, which the old VM cannot parse.
const plugins = ['class-properties', 'classes', 'block-scoping'].map((name) => `@babel/plugin-transform-${name}`);
const source = `(() => {${read('app/native.js')}})();\n${read('build/app.js')}`;
writeFileSync('build/old-hermes.js', transformSync(source, { ...plain, sourceType: 'script', compact: true, plugins }).code);
