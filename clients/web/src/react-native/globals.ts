// Replacements for the browser globals that React Native lacks. The build injects them into its bundle, so the app's own globals stay untouched.

const REPLACEMENT = 0xfffd;
/** Bounds the arguments of one call. */
const CHUNK = 4_096;

/** The part of `TextDecoder` that the SDK uses. With `stream` it drops an incomplete last character, and keeps no state. */
class Utf8Decoder {
  constructor(
    _label?: string,
    private readonly options: TextDecoderOptions = {},
  ) {}

  decode(data: Uint8Array, { stream }: TextDecodeOptions = {}): string {
    let text = '';
    const points: number[] = [];
    for (let index = 0; index < data.length;) {
      let point = data[index++] as number;
      if (point >= 0x80) {
        let missing = point < 0xc2 || point > 0xf4 ? -1 : point < 0xe0 ? 1 : point < 0xf0 ? 2 : 3;
        // The range of the second byte excludes overlong forms, surrogates and values above U+10FFFF.
        let min = point === 0xe0 ? 0xa0 : point === 0xf0 ? 0x90 : 0x80;
        let max = point === 0xed ? 0x9f : point === 0xf4 ? 0x8f : 0xbf;
        point &= 0x3f >> missing;
        for (; missing > 0; missing -= 1, index += 1, min = 0x80, max = 0xbf) {
          const byte = data[index] ?? 0;
          if (byte < min || byte > max) break;
          point = (point << 6) | (byte & 0x3f);
        }
        if (stream && missing > 0 && index === data.length) break;
        if (missing !== 0 && this.options.fatal) throw new TypeError('invalid UTF-8');
        if (missing !== 0) point = REPLACEMENT;
      }
      if (points.push(point) === CHUNK) text += String.fromCodePoint(...points.splice(0));
    }
    text += String.fromCodePoint(...points);
    return this.options.ignoreBOM ? text : text.replace(/^\ufeff/, '');
  }
}

const uint64 = (value: bigint): bigint => BigInt.asUintN(64, value);
const random32 = (): bigint => BigInt(Math.floor(Math.random() * 2 ** 32));
/** The clock separates two launches even if `Math.random` repeats itself. */
let state = ((random32() << 32n) | random32()) ^ BigInt(Date.now());

/** SplitMix64, which repeats no value within a launch. Idempotency keys and file ids must be unique, but need not be secret. */
function nextId(): bigint {
  state = uint64(state + 0x9e3779b97f4a7c15n);
  const first = uint64((state ^ (state >> 30n)) * 0xbf58476d1ce4e5b9n);
  const second = uint64((first ^ (first >> 27n)) * 0x94d049bb133111ebn);
  return second ^ (second >> 31n);
}

export const crypto = { getRandomValues: (ids: BigUint64Array): BigUint64Array => ids.map(nextId) };

/** Without the symbol, Babel's `for await` looks for this name. */
const asyncIterator = globalThis.Symbol.asyncIterator ?? '@@asyncIterator';

export { asyncIterator as 'Symbol.asyncIterator', Utf8Decoder as TextDecoder };
