// The limits of the frames that a client sends. The vectors test these rules, and mock edges hold the SDK to them.
import { areNames, EDGE_RULES, type Fields, hasControl, type Rules, seqsWrong } from '../src/wire/checks.ts';
import { decodeFrame, type Message } from '../src/wire/frames.ts';

const hasTsAndPlace = (place: Fields): boolean => place['ts'] !== 0n && Boolean(place['epoch'] || place['seq'] || place['anchor']);
const isTwice = (all: string[]): boolean => new Set(all).size !== all.length;
const noPlace = (epoch: unknown, seq: unknown): boolean => epoch === 0 || seq === 0n;
/** Whether a text has no control character, line separator or bidirectional override. */
const isLine = (text: string): boolean => !hasControl(text) && !/[\u2028-\u202e\u2066-\u2069]/.test(text);

const RULES: Rules = {
  ...EDGE_RULES,
  Hello: ({ versions }) => versions.length < 1 || versions.length > 16,
  Authenticate: ({ opens }) => opens.length > 16,
  Resume: ({ places }) => places.length < 1 || places.length > 500 || places.some(hasTsAndPlace),
  Subscribe: hasTsAndPlace,
  Sync: hasTsAndPlace,
  History: (fields) => hasTsAndPlace(fields) || typeof fields['direction'] === 'number',
  ReadMentions: ({ limit }) => limit > 50,
  ReadExpansion: ({ epoch, seq }) => noPlace(epoch, seq),
  Changes: ({ epoch, from, to }) => noPlace(epoch, from) || to < from || to - from >= 300n,
  ReadVersions: ({ epoch, from, to }) => noPlace(epoch, from) || to < from,
  Signal: ({ users, priority }) => users.length > 300 || priority > 1,
  Send: ({ keys }) => keys.length > 20 || isTwice(keys),
  Change: (fields) => {
    const { kind, epoch, target, keys, removed, qualities: said } = fields;
    const all = [...keys, ...removed];
    const counts = kind !== 5 || (all.length >= 1 && all.length <= 20);
    const others = kind === 2 && said && (said.content_type || said.quote || said.uncounted || said.targets.length > 0 || said.priority);
    return noPlace(epoch, target) || kind < 2 || kind > 5 || !counts || isTwice(all) || Boolean(others);
  },
  ReadMessages: (fields) => seqsWrong(fields, 1),
  Hide: (fields) => seqsWrong(fields, 1),
  MarkRead: ({ epoch }) => epoch === 0,
  KeepChannel: ({ change }) => change < 1 || change > 4,
  ReadMembers: ({ limit }) => limit > 100,
  FindMembers: ({ users }) => users.length > 100,
  ReadProfiles: ({ users }) => users.length < 1 || users.length > 64,
  SetProfile: ({ fields, display_name, avatar_url }) =>
    fields > 7 || !isLine(display_name + avatar_url) || !/^(https?:\/\/\P{White_Space}+)?$/u.test(avatar_url),
  ReadGroupProfile: ({ channels }) => !areNames(channels, 100),
  SetGroupProfile: ({ fields, title, topic }) => fields > 3 || !isLine(title + topic.replace(/[\n\t]/g, '')),
};

/** Decodes and validates a frame of either side. */
export const decodeAny = (frame: Uint8Array): Message | undefined => decodeFrame(frame, RULES);
