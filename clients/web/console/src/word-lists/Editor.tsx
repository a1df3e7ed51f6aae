// The dialog that creates or replaces a word list.
import { call } from '../api/call.ts';
import { ApiError } from '../api/errors.ts';
import type { WordList } from '../api/types.ts';
import { Action } from '../ui/Action.tsx';
import { Checkbox, Field, textOf } from '../ui/fields.tsx';

const linesOf = (form: FormData, name: string): string[] =>
  textOf(form, name)
    .split('\n')
    .map((line) => line.trim())
    .filter(Boolean);

/** Without `list`, it creates one. */
export function Editor({ list, onSaved }: { list?: WordList; onSaved: (list: WordList) => void }) {
  async function save(form: FormData): Promise<void> {
    const name = list?.name ?? textOf(form, 'name');
    // The same request creates and replaces.
    if (!list && (await call('list_word_lists')).word_lists.some((other) => other.name === name))
      throw new ApiError('A word list of this name already exists.');
    const body = { action: form.get('action'), wildcards: form.has('wildcards'), words: linesOf(form, 'words'), exceptions: linesOf(form, 'exceptions') };
    onSaved(await call('put_word_list', { name }, body));
  }
  return (
    <Action
      operation="put_word_list"
      label={list ? 'Edit' : 'New word list'}
      submit="Save"
      tone="primary"
      title={
        <>
          {list ? 'Edit the word list' : 'New word list'} <bdi>{list?.name}</bdi>
        </>
      }
      text={list ? 'Saving replaces the whole list. Policies that use it apply it at once.' : 'A list has no effect until a policy uses it.'}
      run={save}
      done="The word list is saved."
    >
      {!list && (
        <Field label="Name">
          <input name="name" required autoComplete="off" autoCapitalize="off" spellCheck={false} />
        </Field>
      )}
      <div className="pair">
        <Field label="Words" hint="One word or phrase per line.">
          <textarea name="words" rows={7} required spellCheck={false} defaultValue={list?.words?.join('\n')} />
        </Field>
        <Field label="Exceptions" hint="Harmless words that contain one.">
          <textarea name="exceptions" rows={7} spellCheck={false} defaultValue={list?.exceptions?.join('\n')} />
        </Field>
      </div>
      <div role="radiogroup" aria-label="Action">
        {Object.entries({ mask: 'Mask the word with stars', reject: 'Reject the message' }).map(([action, label]) => (
          <label key={action} className="checkbox">
            <input type="radio" name="action" value={action} defaultChecked={action === (list?.action ?? 'mask')} /> {label}
          </label>
        ))}
      </div>
      <Checkbox name="wildcards" label="A * at the start or end of an entry matches any letters" checked={list?.wildcards ?? false} />
    </Action>
  );
}
