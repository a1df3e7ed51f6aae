// The app's word lists, and their use in its default policy.
import { useState } from 'react';
import { call } from '../api/call.ts';
import { useQuery } from '../api/query.ts';
import type { WordList } from '../api/types.ts';
import { count } from '../format.ts';
import { href, navigate, type Route } from '../route.ts';
import { Action } from '../ui/Action.tsx';
import { Badge, Card, Loaded, Notice, Row, Rows, Screen } from '../ui/layout.tsx';
import { Editor } from './Editor.tsx';
import { Preview } from './Preview.tsx';

const summarize = (list: WordList): string =>
  `${list.action === 'mask' ? 'Masks' : 'Rejects'} ${count(list.count, 'word')} · ${count(list.exception_count, 'exception')} · wildcards ${list.wildcards ? 'on' : 'off'}`;

export function WordLists({ path: [name] }: Route) {
  // Only the response to a write has warnings.
  const [saved, setSaved] = useState<WordList>();
  const selected = useQuery('get_moderation_policy').data?.word_lists;
  function onSaved(list: WordList): void {
    setSaved(list);
    navigate(href(['word-lists', list.name]));
  }
  if (!name) return <Overview selected={selected} onSaved={onSaved} />;
  return <Detail key={name} name={name} selected={selected} warnings={(saved?.name === name && saved.warnings) || []} onSaved={onSaved} />;
}

interface Props {
  /** The lists of the app's default policy, once it is loaded. */
  selected: string[] | undefined;
  onSaved: (list: WordList) => void;
}

function Overview({ selected, onSaved }: Props) {
  const query = useQuery('list_word_lists');
  return (
    <Screen title="Word lists" detail="Words that are masked or rejected before a message is stored." actions={<Editor onSaved={onSaved} />}>
      <Card>
        <Loaded query={query}>
          {({ word_lists }) => (
            <Rows items={word_lists} empty="The app has no word lists.">
              {(list) => (
                <Row
                  key={list.name}
                  title={
                    <>
                      <a className="name" href={href(['word-lists', list.name])}>
                        <bdi>{list.name}</bdi>
                      </a>
                      {selected && <PolicyBadge isUsed={selected.includes(list.name)} />}
                    </>
                  }
                  detail={summarize(list)}
                  actions={selected && <PolicyToggle name={list.name} isUsed={selected.includes(list.name)} />}
                />
              )}
            </Rows>
          )}
        </Loaded>
      </Card>
      <Preview />
    </Screen>
  );
}

function Detail({ name, selected, warnings, onSaved }: Props & { name: string; warnings: string[] }) {
  const query = useQuery('get_word_list', { name });
  const list = query.data;
  return (
    <Screen
      title={<bdi>{name}</bdi>}
      back={['Word lists', href(['word-lists'])]}
      detail={
        list && (
          <>
            {summarize(list)} {selected && <PolicyBadge isUsed={selected.includes(name)} />}
          </>
        )
      }
      actions={
        list && (
          <>
            <Editor list={list} onSaved={onSaved} />
            {selected && <PolicyToggle name={name} isUsed={selected.includes(name)} />}
            <Action
              operation="delete_word_list"
              label="Delete"
              tone="danger"
              title={
                <>
                  Delete the word list <bdi>{name}</bdi>
                </>
              }
              text="Its words are no longer checked anywhere. Policies keep its name, so a new list of this name would apply at once."
              run={() => call('delete_word_list', { name }).then(() => navigate(href(['word-lists'])))}
              done="The word list is deleted."
            />
          </>
        )
      }
    >
      {warnings.map((warning) => (
        <Notice key={warning} tone="warning">
          Saved with a warning: {warning}
        </Notice>
      ))}
      <Loaded query={query} missing="No word list has this name.">
        {({ words = [], exceptions = [] }) => (
          <div className="columns">
            <Entries title="Words" entries={words} />
            <Entries title="Exceptions" entries={exceptions} />
          </div>
        )}
      </Loaded>
      <Preview />
    </Screen>
  );
}

function Entries({ title, entries }: { title: string; entries: string[] }) {
  return (
    <Card title={title}>
      <textarea className="entries" aria-label={title} readOnly rows={8} placeholder="None" value={entries.join('\n')} />
    </Card>
  );
}

function PolicyBadge({ isUsed }: { isUsed: boolean }) {
  return <Badge tone={isUsed ? 'good' : 'neutral'}>{isUsed ? 'In the app’s policy' : 'Not in the app’s policy'}</Badge>;
}

function PolicyToggle({ name, isUsed }: { name: string; isUsed: boolean }) {
  async function toggle(): Promise<void> {
    // The write replaces the whole policy, so it starts from the current one instead of the one on the screen.
    const { word_lists, hook } = await call('get_moderation_policy');
    const others = word_lists.filter((other) => other !== name);
    await call('set_moderation_policy', {}, { hook, word_lists: isUsed ? others : [...others, name] });
  }
  const label = isUsed ? 'Stop using' : 'Use';
  return (
    <Action
      key={label}
      operation="set_moderation_policy"
      label={label}
      title={
        <>
          {label} the word list <bdi>{name}</bdi>
        </>
      }
      text="This changes the app’s policy, which covers direct chats, profiles, and all groups without a policy of their own."
      run={toggle}
      done="The app’s policy is saved."
    />
  );
}
