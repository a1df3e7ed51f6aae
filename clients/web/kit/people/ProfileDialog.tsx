// Edits the user's display name and avatar. The avatar is an emoji on a colour, because the page loads no pictures from other hosts.
import { useClient } from '@throng/client/react';
import { type ReactElement, useState } from 'react';
import { signedIn } from '../../page/src/state/session.ts';
import { checkName } from '../format.ts';
import { Field, type Fields, FormDialog } from '../ui/Form.tsx';
import { Tile } from './Name.tsx';
import { dataOf, usePerson } from './person.ts';

const EMOJI = ['🦊', '🐼', '🐙', '🦉', '🐝', '🐳', '🌵', '🌻', '🍋', '🚀', '🎸', '🎲', '🔥', '🌙', '☕'];

export function ProfileDialog(): ReactElement {
  const client = useClient();
  const person = usePerson(signedIn.get());
  const [emoji, setEmoji] = useState(person.emoji);
  const [hue, setHue] = useState(person.hue);
  const save = async (fields: Fields): Promise<void> => {
    const displayName = fields('displayName').trim() && checkName(fields('displayName'));
    // Other apps may keep fields of their own in `data`.
    const data = { ...dataOf(await client.profile(person.user)), emoji, hue };
    await client.setProfile({ displayName, data: JSON.stringify(data) });
  };
  return (
    <FormDialog title="Edit profile" action="Save" submit={save}>
      <Field label="Display name" name="displayName" defaultValue={person.label} hint={`Others can also mention you as @${person.user}.`} />
      <fieldset className="avatars">
        <legend>Avatar</legend>
        {['', ...EMOJI].map((choice) => (
          <label key={choice}>
            <input type="radio" name="emoji" aria-label={choice || 'Initial'} checked={choice === emoji} onChange={() => setEmoji(choice)} />
            <Tile text={choice || person.label} hue={hue} />
          </label>
        ))}
      </fieldset>
      <Field label="Colour" type="range" min={0} max={359} value={hue} onChange={(event) => setHue(Number(event.currentTarget.value))} />
    </FormDialog>
  );
}
