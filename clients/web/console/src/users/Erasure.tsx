// Erasing a user, and the progress of that job.
import { call } from '../api/call.ts';
import { ApiError } from '../api/errors.ts';
import { useCan, usePolling, useQuery } from '../api/query.ts';
import { formatTime } from '../format.ts';
import { Action } from '../ui/Action.tsx';
import { Checkbox, Field } from '../ui/fields.tsx';
import { Loaded, Notice } from '../ui/layout.tsx';
import { UserName } from '../ui/names.tsx';

const POLL_MS = 2_000;

const STATES: Record<string, string> = {
  revoking: 'Erasure in progress, step 1 of 2: ending sessions and memberships.',
  scrubbing: 'Erasure in progress, step 2 of 2: removing stored data.',
  done: 'The erasure is complete.',
};

export function Erase({ user }: { user: string }) {
  async function erase(form: FormData): Promise<void> {
    if (form.get('confirmation') !== user) throw new ApiError('The name does not match. Nothing was erased.');
    await call('erase_user', { user, messages: form.has('messages') });
  }
  return (
    <Action
      operation="erase_user"
      label="Erase"
      tone="danger"
      title={
        <>
          Erase <UserName user={user} />
        </>
      }
      text="The profile, memberships and devices are removed for good. Bans and a suspension end too, so the name can be used again."
      run={erase}
      done="The erasure has started."
    >
      <Field
        label={
          <>
            Type <bdi className="literal">{user}</bdi> to confirm
          </>
        }
      >
        <input name="confirmation" required autoComplete="off" autoCapitalize="off" spellCheck={false} />
      </Field>
      <Checkbox name="messages" label="Also delete all of the user’s messages" />
    </Action>
  );
}

export function ErasureProgress({ user, isNameInUse }: { user: string; isNameInUse: boolean }) {
  const query = useQuery('get_erasure', useCan('get_erasure') ? { user } : null);
  usePolling(query, query.data?.done === false ? POLL_MS : null);
  if (!query.data && !query.error) return null;
  return (
    <Loaded query={query} missing={null}>
      {({ done, state, messages, requested_ms }) => (
        <Notice tone={done ? 'neutral' : 'warning'}>
          {done && isNameInUse ? 'An earlier user of this name was erased.' : (STATES[state] ?? 'Erasure in progress.')} It was requested{' '}
          {formatTime(requested_ms)}, and {messages ? 'includes' : 'does not include'} messages.
        </Notice>
      )}
    </Loaded>
  );
}
