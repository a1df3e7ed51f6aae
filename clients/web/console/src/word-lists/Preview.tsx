// Shows the effect of a policy's word lists on a text.
import { useState } from 'react';
import { useQuery } from '../api/query.ts';
import { Field, useDebounced } from '../ui/fields.tsx';
import { Badge, Card, Loaded, type Tone } from '../ui/layout.tsx';

const VERDICTS: Record<string, [Tone, string]> = { allow: ['good', 'Allowed'], mask: ['warning', 'Masked'], reject: ['danger', 'Rejected'] };

export function Preview() {
  const [text, setText] = useState('');
  const [group, setGroup] = useState('');
  const body = { text: useDebounced(text), group: useDebounced(group.trim()) || undefined };
  const query = useQuery('check_text', body.text ? {} : null, body);
  return (
    <Card title="Preview">
      <div className="content">
        <div className="pair">
          <Field label="Text" hint="It is checked against the lists that the policy uses.">
            <input name="text" dir="auto" autoComplete="off" value={text} onChange={(event) => setText(event.currentTarget.value)} />
          </Field>
          <Field label="Group" hint="Optional, for a group with its own policy.">
            <input name="group" autoComplete="off" autoCapitalize="off" value={group} onChange={(event) => setGroup(event.currentTarget.value)} />
          </Field>
        </div>
        <output hidden={!body.text}>
          {body.text && (
            <Loaded query={query}>
              {({ action, text }) => {
                const [tone, label] = VERDICTS[action] ?? ['neutral', action];
                return (
                  <>
                    <Badge tone={tone}>{label}</Badge> <bdi>{text}</bdi>
                  </>
                );
              }}
            </Loaded>
          )}
        </output>
      </div>
    </Card>
  );
}
