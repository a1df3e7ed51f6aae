// Renders a message's text: Markdown tokens become elements, and mentions are highlighted.
import { type CSSProperties, createElement, Fragment, type MouseEvent, type ReactElement, type ReactNode, useMemo, useState } from 'react';
import { type Kit, useKit } from '../kit.ts';
import { handleOf, usePerson, useTag } from '../people/person.ts';
import { parse, type Token } from './markdown.ts';
import { EVERYONE, isEveryone, literalsIn, matchNames } from './mentions.ts';

/** A longer text is cut until the reader asks for the rest. */
const COLLAPSED_CHARS = 3_000;
const COLLAPSED_LINES = 40;
const TAGS = new Set(['p', 'blockquote', 'ul', 'ol', 'li', 'strong', 'em', 's']);
/** Up to three emoji and nothing else, which are shown large. */
const ONLY_EMOJI = /^(\p{Extended_Pictographic}(\p{Emoji_Modifier}|\ufe0f|\u200d\p{Extended_Pictographic})* ?){1,3}$/u;

interface Props {
  text: string;
  /** Whether the text is literal, not Markdown. */
  isPlain: boolean;
  mentions: { users: readonly string[]; all: boolean };
  onMention: (event: MouseEvent, user: string) => void;
}

export function RichText({ text, isPlain, mentions, onMention }: Props): ReactElement {
  const kit = useKit();
  const [isExpanded, setExpanded] = useState(false);
  const collapsed = useMemo(() => text.slice(0, COLLAPSED_CHARS).split('\n', COLLAPSED_LINES).join('\n'), [text]);
  const shown = isExpanded || collapsed === text ? text : `${collapsed}…`;
  const tokens = useMemo(() => (isPlain ? undefined : parse(shown, literalsIn(shown, mentions.users))), [isPlain, shown, mentions.users]);
  const names = [...(mentions.all ? EVERYONE : []), ...mentions.users];
  const prose = (run: string): ReactNode => highlight(run, names, onMention);
  return (
    <div className={ONLY_EMOJI.test(collapsed) ? 'text jumbo' : 'text'}>
      {tokens ? toNodes(kit, tokens, prose) : <p dir="auto">{prose(shown)}</p>}
      {collapsed !== text && (
        <button type="button" className="link" aria-expanded={isExpanded} onClick={() => setExpanded(!isExpanded)}>
          {isExpanded ? kit.t('Show less') : kit.t('Show more')}
        </button>
      )}
    </div>
  );
}

const join = (nodes: ReactNode[]): ReactNode => createElement(Fragment, null, ...nodes);

/** Builds the tree with a stack: tokens are a flat list of opening and closing marks. */
function toNodes(kit: Kit, tokens: Token[], prose: (run: string) => ReactNode): ReactNode {
  const root: ReactNode[] = [];
  const open: { token: Token; children: ReactNode[] }[] = [];
  const add = (node: ReactNode): unknown => (open.at(-1)?.children ?? root).push(node);
  for (const token of tokens) {
    const closed = token.nesting < 0 ? open.pop() : undefined;
    if (closed) add(container(kit, closed.token, closed.children));
    else if (token.nesting > 0) open.push({ token, children: [] });
    else if (token.type === 'code_inline') add(<code>{token.content}</code>);
    else if (token.type === 'fence') add(<CodeBlock title={token.info.trim()} code={token.content} />);
    else add(open.some((item) => item.token.tag === 'a') ? token.content : prose(token.content));
  }
  return join(root);
}

function container(kit: Kit, token: Token, children: ReactNode[]): ReactNode {
  if (token.tag === 'a') return link(kit, token, children);
  if (token.hidden || !TAGS.has(token.tag)) return join(children);
  // Only the outermost element of a text can have `dir="auto"`: it ignores descendants that have their own direction.
  const dir = token.block && token.level === 0 ? 'auto' : undefined;
  return createElement(token.tag, { dir, style: token.tag === 'li' ? markerOf(token) : undefined }, ...children);
}

/** An item keeps the number or the sign that was typed: `2024.` may be a year. */
function markerOf({ info, markup }: Token): CSSProperties | undefined {
  if (markup === '-') return undefined;
  return { listStyleType: `"${info}${markup} "`, listStylePosition: info.length > 2 ? 'inside' : 'outside' };
}

/** A link with a text of its own also shows its real host. */
function link(kit: Kit, token: Token, children: ReactNode[]): ReactNode {
  const href = String(token.attrGet('href'));
  const isOwn = kit.options.fillsPage && href.startsWith(`${location.origin}/#`);
  return (
    <a href={href} title={href} target={isOwn ? undefined : '_blank'} rel="noopener noreferrer">
      <bdi>{join(children)}</bdi>
      {token.markup !== 'linkify' && <small> ({new URL(href).host || href})</small>}
    </a>
  );
}

/** `title` is the rest of the opening line: a language, or text that must not be dropped. */
function CodeBlock({ title, code }: { title: string; code: string }): ReactElement {
  return (
    <pre dir="ltr">
      {title && <small>{`${title}\n`}</small>}
      <code>{code.replace(/\n$/, '')}</code>
    </pre>
  );
}

/** Without a display name, it stays as it was typed. */
function Mention({ user, typed: input, onClick }: { user: string; typed: string; onClick: (event: MouseEvent) => void }): ReactElement {
  const kit = useKit();
  const person = usePerson(user);
  const tag = useTag(person);
  return (
    <button type="button" className="mention" dir="auto" title={`@${handleOf(kit, user)}`} onClick={onClick}>
      {person.label === user ? input : `@${person.label}`}
      {tag && ` ${tag}`}
    </button>
  );
}

function highlight(text: string, names: readonly string[], onMention: Props['onMention']): ReactNode {
  const nodes: ReactNode[] = [];
  let offset = 0;
  for (const { start, end, name } of names.length > 0 ? matchNames(text, names) : []) {
    // With a direction of its own, a mention does not decide that of its paragraph.
    const mention = isEveryone(name) ? (
      <span className="mention" dir="ltr">
        {text.slice(start, end)}
      </span>
    ) : (
      <Mention user={name} typed={text.slice(start, end)} onClick={(event) => onMention(event, name)} />
    );
    nodes.push(text.slice(offset, start), mention);
    offset = end;
  }
  return join([...nodes, text.slice(offset)]);
}
