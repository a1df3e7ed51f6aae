// Edits the user's display name and avatar. The avatar is an emoji on a colour, which shows while the profile has no picture.
import { useClient } from '@throng/client/react';
import { type ReactElement, useState } from 'react';
import { checkName } from '../format.ts';
import { useKit } from '../kit.ts';
import { Field, type Fields, FormDialog } from '../ui/Form.tsx';
import { Tile } from './Name.tsx';
import { dataOf, usePerson } from './person.ts';

const EMOJI = ['🦊', '🐼', '🐙', '🦉', '🐝', '🐳', '🌵', '🌻', '🍋', '🚀', '🎸', '🎲', '🔥', '🌙', '☕'];

export function ProfileDialog(): ReactElement {
  const kit = useKit();
  const client = useClient();
  const person = usePerson(kit.user);
  const [emoji, setEmoji] = useState(person.emoji);
  const [hue, setHue] = useState(person.hue);
  const save = async (fields: Fields): Promise<void> => {
    const displayName = fields('displayName').trim() && checkName(kit, fields('displayName'));
    // Other apps may keep fields of their own in `data`.
    const data = { ...dataOf(await client.profile(person.user)), emoji, hue };
    await client.setProfile({ displayName, data: JSON.stringify(data) });
  };
  return (
    <FormDialog title={kit.t('Edit profile')} action={kit.t('Save')} submit={save}>
      <Field
        label={kit.t('Display name')}
        name="displayName"
        defaultValue={person.label}
        hint={kit.options.showUserNames ? kit.t('Others can also mention you as @{user}.', { user: person.user }) : ''}
      />
      <fieldset className="avatars">
        <legend>{kit.t('Avatar')}</legend>
        {['', ...EMOJI].map((choice) => (
          <label key={choice}>
            <input type="radio" name="emoji" aria-label={choice || kit.t('Initial')} checked={choice === emoji} onChange={() => setEmoji(choice)} />
            <Tile text={choice || person.label} hue={hue} />
          </label>
        ))}
      </fieldset>
      <Field label={kit.t('Colour')} type="range" min={0} max={359} value={hue} onChange={(event) => setHue(Number(event.currentTarget.value))} />
    </FormDialog>
  );
}
