// The native side of React Native for Android, inside the VM: each module forwards its calls to host/phone.ts as JSON lines. It runs before the bundle.

// Built-ins that Hermes 0.12 lacks and the Hermes of React Native has.
const DIGITS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/';
const regroup = (values, from, to) =>
  values
    .map((value) => value.toString(2).padStart(from, '0'))
    .join('')
    .match(new RegExp(`.{1,${to}}`, 'g')) ?? [];
globalThis.btoa = (text) => {
  const digits = regroup(
    Array.from(text, (character) => character.charCodeAt(0)),
    8,
    6,
  ).map((bits) => DIGITS[Number.parseInt(bits.padEnd(6, '0'), 2)]);
  return digits.join('').padEnd(Math.ceil(digits.length / 4) * 4, '=');
};
globalThis.atob = (text) =>
  regroup(
    Array.from(text.replace(/=/g, ''), (digit) => DIGITS.indexOf(digit)),
    6,
    8,
  )
    .map((bits) => (bits.length === 8 ? String.fromCharCode(Number.parseInt(bits, 2)) : ''))
    .join('');
globalThis.TextEncoder = function TextEncoder() {};
TextEncoder.prototype.encode = (text) => Uint8Array.from(unescape(encodeURIComponent(text)), (character) => character.charCodeAt(0));
Object.defineProperty(Array.prototype, 'at', {
  value(index) {
    return this[index < 0 ? this.length + index : index];
  },
});

const microtasks = [];
const callbacks = new Map();
let lastId = 0;

function post(name, args, callback) {
  callbacks.set(++lastId, callback);
  print(`\n@${JSON.stringify([lastId, name, args])}`);
  return lastId;
}
const call = (name, ...args) => new Promise((resolve) => post(name, args, resolve));
const forward = (module, methods) => Object.fromEntries(methods.map((method) => [method, (...args) => call(`${module}.${method}`, ...args)]));

/** Runs a response or an event from the host, and then all microtasks. */
globalThis.receive = (target, ...args) => {
  if (typeof target === 'string') __rctDeviceEventEmitter.emit(target, ...args);
  else callbacks.get(target)?.(...args);
  callbacks.delete(target);
  while (microtasks.length > 0) microtasks.shift()();
};

const ignore = () => {};
const emitter = { addListener: ignore, removeListeners: ignore };
Object.assign(globalThis, {
  host: call,
  RN$Bridgeless: true,
  RN$registerCallableModule: ignore,
  nativeLoggingHook: (text) => post('log', [text]),
  setTimeout: (callback, ms) => post('timer', [ms], callback),
  clearTimeout: (id) => callbacks.delete(id),
  nativeModuleProxy: {
    NativeMicrotasksCxx: { queueMicrotask: (task) => microtasks.push(task) },
    ExceptionsManager: { reportException: ({ message }) => post('log', [message]) },
    NativePerformanceCxx: { now: Date.now, timeOrigin: () => 0 },
    // Every flag has its default.
    NativeReactNativeFeatureFlagsCxx: new Proxy({}, { get: () => ignore }),
    PlatformConstants: { getConstants: () => ({}) },
    SourceCode: { getConstants: () => ({ scriptURL: 'assets://index.android.bundle' }) },
    AppState: { ...emitter, getConstants: () => ({ initialAppState: 'active' }), getCurrentAppState: ignore },
    WebSocketModule: forward('WebSocket', ['connect', 'sendBinary', 'close']),
    Networking: forward('Networking', ['sendRequest']),
    BlobModule: { getConstants: () => ({}), addNetworkingHandler: ignore, release: ignore },
    RNCNetInfo: { ...emitter, configure: ignore, ...forward('NetInfo', ['getCurrentState']) },
    RNAsyncStorage: forward('Storage', ['getValues', 'setValues', 'removeValues', 'getKeys']),
  },
});
