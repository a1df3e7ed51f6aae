// The web app's rules for Markdown, mentions, emoji, search matches, file sizes and videos, which need no browser.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { type Emoji, searchEmoji, withEmoji } from '../kit/content/emoji.ts';
import { parse, plainOf } from '../kit/content/markdown.ts';
import { candidatesIn, mentionsAfterEdit, mentionsIn, withUserNames } from '../kit/content/mentions.ts';
import { asTyped, loadSimplified, matchesIn, patternsOf, searchedTexts } from '../kit/content/terms.ts';
import { cleanVideo } from '../kit/content/video.ts';
import { fileSizeOf } from '../kit/format.ts';

/** The tokens as text, with elements in braces. */
function outline(source: string): string | undefined {
  return parse(source)
    ?.filter(({ tag }) => tag !== 'p')
    .map(({ nesting, tag, content }) => (nesting > 0 ? `{${tag} ` : nesting < 0 ? '}' : tag ? `{${tag} ${content}}` : content))
    .join('');
}

test('Markdown becomes elements', () => {
  const cases = {
    '**a** *b* _c_ ~~d~~ `*e*` ***f***': '{strong a} {em b} {em c} {s d} {code *e*} {em {strong f}}',
    '**Note:** __a b__ **@ann** *`c`* _**d**_': '{strong Note:} {strong a b} {strong @ann} {em {code c}} {em {strong d}}',
    '```*\n* a\n```': '{code * a\n}',
    '```\n<b>\n```': '{code <b>\n}',
    '> quoted\nmy answer': '{blockquote quoted}my answer',
    '- a\n- b\nafter': '{ul {li a}{li b}}after',
    '(https://a.test/x_y_(z)_w).': '({a https://a.test/x_y_(z)_w}).',
    'https://a.test/_x_/%41': '{a https://a.test/_x_/%41}',
    'https://xn--80ak6aa92e.test': '{a https://xn--80ak6aa92e.test}',
    'see www.example.com/a, not main.rs': 'see {a www.example.com/a}, not main.rs',
    '![cat](https://a.test/cat.png)': '!{a cat}',
  };
  for (const [source, expected] of Object.entries(cases)) assert.equal(outline(source), expected);
});

test('Chinese and Japanese text needs no spaces around marks, links and mentions', () => {
  const cases = {
    '这是__「重点」__内容，_注意_。次は~~（削除）~~です': '这是{strong 「重点」}内容，{em 注意}。次は{s （削除）}です',
    'iPhone__很好__，用`a`吧': 'iPhone{strong 很好}，用{code a}吧',
    '请看https://a.test/x，谢谢': '请看{a https://a.test/x}，谢谢',
    'https://a.testを見て（https://a.test/1と）': '{a https://a.test}を見て（{a https://a.test/1}と）',
    '请看www.example.com了解': '请看{a www.example.com}了解',
    'https://a.test/wiki/東京2020年。次': '{a https://a.test/wiki/東京2020年}。次',
  };
  for (const [source, expected] of Object.entries(cases)) assert.equal(outline(source), expected);
  assert.deepEqual(mentionsIn('请@ann看，@张三OK吗@田中さん', ['ann', '张三', '田中']).users, ['ann', '张三', '田中']);
});

test('text that is not meant as markup stays as it was typed', () => {
  const texts = [
    ...String.raw`\\server\share\*.txt C:\_a\.b ¯\_(ツ)_/¯ snake_case_name 文件_名_称 __init__.py 2*3*4 main.rs src/*/lib/*`.split(' '),
    ...['2 * 3 * 4', '&amp; &#65;', '<img src=x onerror=alert(1)>', '# 1', 'a\\\nb', '    if a:\n        b  \nc'],
    ...['[a](javascript:alert(1))', '[a](data:text/html,b)', '<javascript:alert(1)>', '[a](https://)', '[a]: b'],
  ];
  for (const text of texts) assert.equal(outline(text), text);
  assert.equal(outline('a\n\n\nb'), 'a\n\nb', 'the second paragraph begins with both blank lines');
  assert.equal(plainOf('2024. A **good**\nyear'), '2024. A good year');
});

test('the asterisks of masked words are shown', () => {
  const sentences = ['# it #', 'a # b #', '#', '# #\n# a', '"#" or "#"', '(#) and (#)', "#'s and #'s", '#-hole, kick-#', '#,a,#', 'f# and s#'];
  const unspaced = ['只有#才会相信#的话', '#才会相信#', '#Tom和Jerry#', '你 #OK# 吗', '# 你', '#야 너는#', 'คน#มาก#นะ'];
  for (const sentence of [...sentences, ...unspaced]) {
    for (const length of [1, 2, 3, 4, 5]) {
      const text = sentence.replaceAll('#', '*'.repeat(length));
      assert.deepEqual([outline(text), plainOf(text)], [text, text.replace('\n', ' ')]);
    }
  }
  assert.equal(outline('***No!*** *a **** b* **a "**" b**'), '{em {strong No!}} {em a **** b} {strong a "**" b}');
  assert.equal(outline('__你**的__'), '{strong 你**的}');
  assert.equal(outline('> * a\n- * b'), '{blockquote * a}{ul {li * b}}');
});

test('bare markers and texts beyond the limits are not parsed', () => {
  for (const text of ['1.', '>', '-', `${'>'.repeat(10_000)} deep`, `a\n${'>'.repeat(30)} deep`, '*a* '.repeat(1_000), 'a'.repeat(128 * 1_024)]) {
    assert.equal(parse(text), undefined);
  }
});

test('a mention is a whole known name outside code, links and addresses', () => {
  const known = ['Bob', 'Bob Miller', 'ann', 'all', '*دانة*_x_', '`a`'];
  const cases = {
    'hi @Bob Miller, and **@ANN**!': ['Bob Miller', 'ann'],
    '**@`a` and @*دانة*_x_ too**': ['`a`', '*دانة*_x_'],
    '@Bob Millers': ['Bob'],
    '@anna x@ann `@ann` ann@ann.test https://a.test/@ann\n```\n@ann\n```': [],
  };
  for (const [text, users] of Object.entries(cases)) assert.deepEqual(mentionsIn(text, known), { users, all: false });
  assert.deepEqual(mentionsIn('@bob', ['Bob Miller']), { users: [], all: false });
  assert.deepEqual(mentionsIn('@all', known), { users: [], all: true });
});

test('a display name becomes its user name, unless it is ambiguous or would capture another user', () => {
  const labels = { zoe: 'Comet Tail', zhang: '张三', Kim: 'Kim Lee', a: 'Twin', b: 'twin', eve: 'bob can', mal: 'ANN', ann: '', bob: '' };
  const cases = {
    '**@comet tail**, `@Comet Tail` https://a.test/@Comet Tail': '**@zoe**, `@Comet Tail` https://a.test/@Comet Tail',
    '＠张三OK，＠bobさん @Kim Lee': '@zhang OK，@bobさん @Kim',
    '@Twin @bob can @ANN': '@Twin @bob can @ANN',
  };
  for (const [typed, sent] of Object.entries(cases)) assert.equal(withUserNames(typed, new Map(Object.entries(labels))), sent);
});

test('the names to look up end at a space, at punctuation, or within a script without spaces', () => {
  const candidates = candidatesIn('@Bob Ray’s @cy,hi 请@dan看 ＠张三你好');
  assert.deepEqual(
    ['Bob', 'Bob Ray', 'cy', 'dan', '张三', 'Bo'].filter((name) => !candidates.includes(name)),
    ['Bo'],
  );
});

test('an edit changes only the mentions that the text names', () => {
  const mentions = { all: true, roles: ['cooks'], userGroups: ['staff'], users: ['ann', 'bob'] };
  const named = { all: false, users: ['eve'] };
  assert.deepEqual(mentionsAfterEdit({ text: '@ann', mentions }, named), { ...mentions, users: ['bob', 'eve'] });
  assert.equal(mentionsAfterEdit({ text: '@all', mentions }, named).all, false);
});

test('emoji are found by short code and keyword, and short codes in prose are replaced', () => {
  const all: Emoji[] = JSON.parse(readFileSync('page/dist/emoji.json', 'utf8')).flatMap(({ emoji }: { emoji: Emoji[] }) => emoji);
  const search = (query: string): string[] => searchEmoji(all, query).map(([emoji]) => emoji);
  assert.deepEqual(
    ['smile', '+1', 'thumbsup', 'tada', 'fire', 'thinking_face'].map((query) => search(query)[0]),
    ['😄', '👍', '👍', '🎉', '🔥', '🤔'],
  );
  assert.ok(search('happy').includes('😄'));
  const literal = ' `:smile:` 1:100:5 a::x::b :no_such: https://a.test/:smile:\n```\n:smile:\n```';
  assert.equal(withEmoji(`好:smile: **:+1::heart:**${literal}`, all), `好😄 **👍❤️**${literal}`);
});

test('matches are found as the cluster finds them', async () => {
  const vectors = JSON.parse(readFileSync('../../core/search/vectors.json', 'utf8'));
  const { pairs } = JSON.parse(readFileSync('page/dist/simplified.json', 'utf8'));
  for (const [text, terms] of vectors.terms.rows) assert.equal(patternsOf(`"${text}"`)[0]?.terms.join(' '), terms);
  for (const [contentType, body, texts] of vectors.bodies.rows) assert.deepEqual(searchedTexts(contentType, body), texts);
  for (const [query, text, expected] of vectors.queries.rows) {
    await loadSimplified(query, async () => pairs);
    const found = matchesIn(text, patternsOf(query)).map(({ start, end }) => text.slice(start, end));
    assert.equal(found.join('|'), expected, query);
  }
});

test('the word that is being typed is a prefix, unless it is quoted or short', () => {
  const isPrefix = (query: string): boolean | undefined => patternsOf(asTyped(query)).at(-1)?.isPrefix;
  assert.deepEqual(['v2.pdf rep', 'rep ', '"rep', '(OR re', '北京'].map(isPrefix), [true, false, false, false, false]);
});

test('a file size has a unit that fits any number', () => {
  assert.deepEqual(
    [1, 1_024].map((bytes) => fileSizeOf(bytes)),
    ['1 B', '1 KB'],
  );
});

test('a video loses its location in place, or is flagged', async () => {
  const box = (type: string, ...parts: string[]): string => {
    const size = Buffer.alloc(4);
    size.writeUInt32BE(8 + parts.join('').length);
    return [size.toString('latin1'), type, ...parts].join('');
  };
  const clean = async (file: string): Promise<[string, boolean]> => {
    const { blob, mayHaveLocation } = await cleanVideo(new Blob([Buffer.from(file, 'latin1')]));
    return [Buffer.from(await blob.arrayBuffer()).toString('latin1'), mayHaveLocation];
  };
  const spot = '+12.3456+065.4321/';
  const padding = (_type: string, ...parts: string[]): string => box('free', '\0'.repeat(parts.join('').length));
  const movie = (metadata: typeof box, handler = 'vide'): string => {
    const track = box('trak', box('mdia', box('hdlr', '\0'.repeat(8), handler)), metadata('udta', box('loci', spot)));
    const header = box('moov', track, metadata('udta', box('©xyz', spot)), metadata('meta', box('ilst', spot)));
    // Media data with a size of 64 bits, and more that extends to the end.
    return [box('ftyp', 'isom'), `\0\0\0\x01mdat${'\0'.repeat(7)}\x14udta`, header, metadata('uuid', spot), metadata('free', spot), '\0\0\0\0mdatmeta'].join(
      '',
    );
  };
  assert.deepEqual(await clean(movie(box)), [movie(padding), false]);
  assert.deepEqual(await clean(movie(box, 'meta')), [movie(padding, 'meta'), true]);
  const doubtful = [
    '\x1aE\xdf\xa3webm',
    box('meta', spot),
    box('moov', box('gps ', spot)),
    box('moov', box('udta', spot)).slice(0, -1),
    box('moov', '\0\0\0\x04udta'),
  ];
  for (const file of doubtful) assert.deepEqual(await clean(file), [file, true]);
});
