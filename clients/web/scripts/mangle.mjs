// Shortens the names of members that no user of the package can name: private ones, and those of classes that it does not export.
import { readdirSync, readFileSync } from 'node:fs';
import { relative } from 'node:path';
import { transform } from 'esbuild';

const TRANSFORM = { loader: 'ts', target: 'es2022', tsconfigRaw: { compilerOptions: { useDefineForClassFields: false } } };
/** Roughly in the order of their frequency in the output. No class has a member with a one-letter name. */
const LETTERS = 'tesinraohcldupmgfybwvkqxjzETSINRAOHCLDUPMGFYBWVKQXJZ';
const MEMBER = /^(?: {2}| +readonly )(?:readonly |static |async |get )*(\w+)[(<:?! ]/gm;
/**
 * Internal members of the main bundle that `internalMembers` misses, because they are in an interface or an exported class, or share their name
 * with a variable or a property of the DOM. None may be in a released or stored type, a message to the worker, or used on a built-in object.
 */
const LISTED = `acknowledged addDetached addIndexed addOrDrop admit advance applyRows applyUpdate base begin big buildRowRequest callbacks calls
  channelId clientClosed closedByEdge complete confirmed connected convert deliver delivered dropIndexed dropRuns errorOfClose evict evicted fetch
  firstReceivedAt follower handles hasGap hasRemovals headAtSubscribe heading hold holds hooks initialSubscriptions invalidate invalidRows
  isInTransit isLong isOriginal isReceiving isRestart isStopped keepAlive keepOnly latest limited lists load loads lost mark markAlive onLiveEntries
  outgoingChanged pendingWelcome pipe probe processed queue reactionState readAt readOwn received receiveFrame reconcile record refetch refetched
  release removes requestedAt reread restored resume retain rootPosition run saveToCache setAudience settings slot stateOf stop subscriptions tearDown threadSync
  toCached transferMs transport truncateBefore typedAt typingState unanswered unresponsive updateIndexes`.split(/\s+/);
const OTHER_ENTRY = /^(inbox|notifications|push|react)\b/;
/** The bundle for React Native has its own copy of the client, with all names. */
const SOURCES = readdirSync('src', { recursive: true }).filter((file) => file.endsWith('.ts') && !file.startsWith('react-native'));

const read = (file) => readFileSync(`src/${file}`, 'utf8').replace(/\/\*.*?\*\/|(^| )\/\/[^\n]*/gms, '');

/** Terser's generator of names, from this many letters. Two frequent letters compress better than one rare letter. */
export function shortNames(letters) {
  const get = (index) => (index < letters ? '' : get(Math.floor(index / letters) - 1)) + LETTERS[index % letters];
  return { get };
}

/** Compiles a source, and renames these properties. */
async function renamed(source, names, rename, options) {
  const mangleCache = Object.fromEntries(names.map((name, index) => [name, rename(name, index)]));
  return (await transform(source, { ...TRANSFORM, ...options, mangleProps: new RegExp(`^(${names.join('|')})$`), mangleCache })).code;
}

/** The private members of a module, most frequent first, except names that it also uses for another property. */
async function privateNames(source) {
  const declared = (pattern) => [...source.matchAll(pattern)].map(([, name]) => name);
  const members = declared(MEMBER);
  const names = [...new Set(declared(/\bprivate (?:readonly |async |get )*(\w+)/g))];
  // With several classes in a module, the name may be public in another one.
  const hasOneClass = declared(/\bclass (\w+).*\{$/gm).length === 1;
  const code = await renamed(source, names, (name) => `${name}$`);
  const outsideClass = code.replace(/\bthis\.\w+\$|^ {2}(?:async |get )?\w+\$(?=\()/gm, '');
  const isOnlyPrivate = (name) => !new RegExp(`\\b${name}\\$`).test(outsideClass) && (hasOneClass || !members.includes(name));
  const uses = (name) => code.split(`.${name}$`).length;
  return names.filter(isOnlyPrivate).sort((one, other) => uses(other) - uses(one));
}

/**
 * A pattern of the marked members, and those of the classes that index.ts does not export. It omits a name that has any other declaration or is in a
 * string, since it may be public, stored or on the wire, and one that another entry point uses.
 */
export function internalMembers() {
  const exported = new Set(read('index.ts').match(/\w+/g));
  const [members, reserved] = [new Set(), []];
  const withoutInternals = (body, name) => {
    if (exported.has(name)) return body;
    for (const [, member] of body.matchAll(MEMBER)) members.add(member);
    return body.match(/'.*?'/g)?.join(' ') ?? '';
  };
  for (const file of SOURCES) {
    const words = OTHER_ENTRY.test(file)
      ? read(file).match(/\w+/g)
      : read(file)
          .replace(/^(?:export )?class (\w+).*?^\}/gms, withoutInternals)
          .match(/(?<![.\w])\w+/g);
    reserved.push(...(words ?? []));
  }
  for (const word of reserved) members.delete(word);
  return new RegExp(`^(${[...members].join('|')}|\\w+\\$)$`);
}

/**
 * The esbuild options that mark `LISTED` with a `$`, so that Terser names them along with the others.
 * Throws if one of them is a field of the protocol, in a string, or used by another entry point.
 */
export function listedMembers() {
  const pattern = new RegExp(`^(${LISTED.join('|')})$`);
  for (const file of SOURCES) {
    const fixed = file === 'wire/schema.ts' ? /\w+/g : OTHER_ENTRY.test(file) ? /(?<=(?<!this|\.)\.)\w+\b(?!\.ts)/g : /(?<=')\w+(?=')/g;
    const name = read(file)
      .match(fixed)
      ?.find((word) => pattern.test(word));
    if (name) throw new Error(`src/${file} needs the name ${name}: remove it from LISTED`);
  }
  return { mangleProps: pattern, mangleCache: Object.fromEntries(LISTED.map((name) => [name, `${name}$`])) };
}

/** An esbuild plugin for the client's private members. Every module gets the same few letters, which compress well. */
export const manglePrivate = {
  name: 'mangle-private',
  setup(build) {
    build.onLoad({ filter: /\.ts$/ }, async ({ path }) => {
      // The web app also bundles its own sources and the hooks.
      if (!/^src.(?!react)/.test(relative('.', path))) return undefined;
      // An unset private flag is as good as `false`, and a count needs no comparison with 0.
      const source = readFileSync(path, 'utf8')
        .replace(/^( {2}private \w+) = false;$/gm, '$1?: boolean;')
        .replace(
          /(?<=\(|[&|:;] )(\w[\w.]*\.(?:length|size)) (>|===) 0(?=[);]| \?| &&| \|\|)/g,
          (_, count, operator) => (operator === '>' ? '!!' : '!') + count,
        );
      const names = (await privateNames(source)).slice(0, LETTERS.length);
      return { contents: await renamed(source, names, (_, index) => LETTERS[index], { sourcemap: 'inline', sourcefile: path }) };
    });
  },
};
