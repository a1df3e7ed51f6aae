// Every text of the kit goes through its catalogue, and has a Chinese translation.
import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { test } from 'node:test';
import { type AnyNode, parse } from 'acorn';
import { transformSync } from 'esbuild';
import { translate } from '../kit/strings.ts';
import zhCN from '../kit/zh-CN.ts';

/** The attributes and properties whose values people read or hear. */
const SHOWN = /^(children|label|title|placeholder|alt|hint|legend|action|aria-label|aria-description)$/;
/** Two words in a row after a capital, or a word with a full stop. Class names and selectors have neither. */
const PROSE = /^[A-Z][a-z]*,? [a-z]+|^[^/]*[A-Za-z]{2}[.?…]$/;
/** Tables of letters and formats, which have no texts. */
const DATA = /(terms|metadata|video|markdown|zh-CN)\.ts$/;

function* nodesOf(value: unknown): Generator<AnyNode> {
  if (typeof value !== 'object' || value === null) return;
  if ('type' in value) yield value as AnyNode;
  for (const child of Object.values(value)) yield* nodesOf(child);
}

/** The literal texts that an expression may evaluate to, without those that it passes to a function. */
function literalsOf(node: AnyNode | null): string[] {
  if (node?.type === 'Literal') return typeof node.value === 'string' ? [node.value] : [];
  if (node?.type === 'TemplateLiteral') return [...node.quasis.map(({ value }) => value.cooked ?? ''), ...node.expressions.flatMap(literalsOf)];
  if (node?.type === 'ConditionalExpression') return [node.consequent, node.alternate].flatMap(literalsOf);
  if (node?.type === 'LogicalExpression') return [node.left, node.right].flatMap(literalsOf);
  return node?.type === 'ArrayExpression' ? node.elements.flatMap(literalsOf) : [];
}

/** Returns the texts that bypass the catalogue, and all string literals. A table outside a function holds keys, which the type check follows. */
function scan(source: string): { bypassing: string[]; literals: string[] } {
  const { code } = transformSync(source, { loader: 'tsx', jsx: 'automatic', target: 'es2022' });
  const nodes = [...nodesOf(parse(code, { ecmaVersion: 'latest', sourceType: 'module' }))];
  const inFunctions = new Set(nodes.flatMap((node) => (node.type.includes('Function') ? [...nodesOf(node)] : [])));
  const isLookup = (node: AnyNode): boolean => node.type === 'CallExpression' && /\.(t|rich)$/.test(code.slice(node.callee.start, node.callee.end));
  const isUnseen = (node: AnyNode): boolean =>
    (node.type === 'BinaryExpression' && node.operator === '===') || /^(new Error|console\.\w+)\(/.test(code.slice(node.start, node.start + 20));
  const exempt = new Set(
    nodes.flatMap((node) => (isUnseen(node) ? [...nodesOf(node)] : isLookup(node) && 'arguments' in node ? [...nodesOf(node.arguments[0])] : [])),
  );
  const bypassing = [...inFunctions].flatMap((node) => {
    if (node.type === 'Property' && SHOWN.test(code.slice(node.key.start, node.key.end).replaceAll('"', '')))
      return literalsOf(node.value).filter((text) => /\p{L}/u.test(text));
    return /Literal/.test(node.type) && !exempt.has(node) ? literalsOf(node).filter((text) => PROSE.test(text)) : [];
  });
  return { bypassing: [...new Set(bypassing)], literals: nodes.flatMap((node) => (node.type === 'Literal' ? literalsOf(node) : [])) };
}

const scans = globSync('kit/**/*.{ts,tsx}')
  .filter((file) => !DATA.test(file))
  .map((file) => ({ file, ...scan(readFileSync(file, 'utf8').replace(/= <T>\(/g, '= <T,>(')) }));

test('the scan finds texts, labels and sentences outside the catalogue', () => {
  const source = "export const A = () => <b title={on ? 'Open' : kit.t('Close')} onClick={() => show('It failed.')}>Hello {kit.t('Try again.')}</b>";
  assert.deepEqual(scan(source).bypassing.sort(), ['Hello ', 'It failed.', 'Open']);
});

test('no text bypasses the catalogue', () => {
  assert.deepEqual(
    scans.flatMap(({ file, bypassing }) => bypassing.map((text) => `${file}: ${text}`)),
    [],
  );
});

test('each sentence has a translation with its placeholders, and each translation is used', () => {
  const categories = JSON.parse(readFileSync('page/dist/emoji.json', 'utf8')).map(({ name }: { name: string }) => name);
  const literals = new Set<string>([...scans.flatMap(({ literals }) => literals), ...categories]);
  assert.deepEqual(
    [...literals].filter((text) => (PROSE.test(text) || categories.includes(text)) && !(text in zhCN)),
    [],
  );
  assert.deepEqual(
    Object.keys(zhCN).filter((key) => !literals.has(key)),
    [],
  );
  const placeholdersOf = (text: string): string[] => [...(text.match(/\{\w+\}/g) ?? [])].sort();
  for (const [key, text] of Object.entries(zhCN)) assert.deepEqual(placeholdersOf(text), placeholdersOf(key), key);
});

test('plurals and numbers follow the locale', () => {
  const replies = (count: number, strings = {}, locale = 'en'): string => translate('{count} replies', { count }, strings, locale).join('');
  assert.deepEqual(
    [0, 1, 1_200].map((count) => replies(count)),
    ['0 replies', '1 reply', '1,200 replies'],
  );
  const polish = { '{count} replies': { one: '{count} odpowiedź', other: '{count} odpowiedzi' } };
  assert.deepEqual(
    [1, 12_000].map((count) => replies(count, polish, 'pl')),
    ['1 odpowiedź', '12\u00a0000 odpowiedzi'],
  );
});
