// Makes src/wire/schema.ts from the schema of the client wire: the types of all messages, and how they are laid out.
import { readFileSync } from 'node:fs';

const SCALARS = { bool: 'b', ubyte: 'y', ushort: 'h', uint: 'i', ulong: 'l', string: 's' };
const TYPES = { b: 'boolean', y: 'number', h: 'number', i: 'number', l: 'bigint', s: 'string' };
/** A semicolon, and a line continuation that is not part of the string. */
const SEPARATOR = ';\\\n';
/** The last field of a table as it was released. Later ones are optional in its type, because programs may construct it. Decoding sets all. */
const LAST_REQUIRED = {
  ...{ Entry: 'qualities', Rights: 'muted_until_ms', Send: 'silent', History: 'skip_publications', Kick: 'user', Mute: 'until_ms', ReadFiles: 'seq' },
  ...{ Ban: 'delete_messages_s', BannedUser: 'until_ms', ReadReports: 'cursor', ReportedMessage: 'reasons', RegisterDevice: 'hide_previews' },
};

/** The text of schema.ts. */
export function made(path) {
  const source = readFileSync(path, 'utf8');
  const kinds = new Map();
  for (const [, kind, name] of source.matchAll(/\/\/ Frame (\d+),[^\n]*\n(?:\/\/[^\n]*\n)*table (\w+)/g)) kinds.set(name, kind);
  const [requests, responses] = [[], []];
  for (const [, comment, name] of source.matchAll(/(\/\/ Frame \d+, client[^\n]*\n(?:\/\/[^\n]*\n)*)table (\w+)/g)) {
    if (new RegExp(`^table ${name} \\{[^}]*\\brequest: ulong`, 'm').test(source)) requests.push(name);
    const response = comment.replaceAll('\n//', '').match(/answered by (\w+)/)?.[1];
    if (kinds.has(response)) responses.push(`  ${name}: ${response};`);
  }
  const plain = source.replace(/\/\/[^\n]*/g, '');
  const enums = new Map();
  for (const [, name, body] of plain.matchAll(/enum (\w+) : ubyte \{(.*?)\}/gs)) {
    enums.set(
      name,
      body.split(',').map((value) => value.split('=')[0].trim()),
    );
  }
  const [frames, nested, types] = [[], [], []];
  for (const [, name, body] of plain.matchAll(/table (\w+) \{(.*?)\}/gs)) {
    let mark = '';
    const fields = [...body.matchAll(/(\w+): (\[?)(\w+)\]?;/g)].map(([, field, list, type]) => {
      const code = SCALARS[type] ?? (enums.has(type) ? `#${type}` : `@${type}`);
      const known = TYPES[code] ?? type;
      const one = list && code === 'y' ? 'Uint8Array' : list ? `${known}[]` : code[0] === '@' ? `${known} | null` : known;
      const declaration = `  ${field}${mark}: ${one};`;
      if (field === LAST_REQUIRED[name]) mark = '?';
      return { text: `${field}:${list}${code}`.replace(/^request:l$|:l$/, ''), type: declaration };
    });
    const layout = [requests.includes(name) ? `${name}?` : name, ...fields.map((field) => field.text)].join(',');
    if (kinds.has(name)) frames[kinds.get(name)] = layout;
    else nested.push(layout);
    types.push(
      fields.length > 0 ? `export interface ${name} {\n${fields.map((field) => field.type).join('\n')}\n}` : `export type ${name} = Record<string, never>;`,
    );
  }
  const named = [...enums].map(([name, values]) => `export type ${name} = ${values.map((value) => `'${value}'`).join(' | ')} | number;`);
  const messages = [...kinds.keys()].map((name) => `  ${name}: ${name};`);
  const literal = (layouts) => `\`${layouts.join(SEPARATOR).replaceAll('\\\n;', ';')}\``;
  return `// Made from protocol/schema/client.fbs by scripts/schema.mjs. Do not edit.
/* eslint-disable */

${named.join('\n')}

${types.join('\n\n')}

/** All messages, by the names of their frame types. */
export interface Messages {
${messages.join('\n')}
}

/** The requests that have one response, with its type. */
export interface Responses {
${responses.join('\n')}
}

/** The fields of a message to send. An absent one has its default, and a number may stand for a bigint. */
export type Fields<Message> = { [Name in keyof Message]?: Input<Message[Name]> | undefined };
type Input<Value> = Value extends bigint ? bigint | number : Value extends (infer Item)[] ? readonly Input<Item>[] : Value;

/** The values of enums, in order. */
export const ENUMS: Record<string, string[]> = ${JSON.stringify(Object.fromEntries(enums))};

/**
 * The table of each frame type, at the index of its number, and the tables that occur only within others. A table is its name, and the fields with
 * their types. The default name is request, the default type ulong. A question mark follows the frames that a client sends with a request id.
 */
export type Tables = [frames: string, nested: string];

export const TABLES: Tables = [
${literal(frames)},
${literal(nested)},
];
`;
}
