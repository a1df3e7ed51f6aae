// The user's level for a group or a channel, and for moderators the default of all members.
import { effectiveLevel, type Level } from '@throng/client';
import { useClient } from '@throng/client/react';
import { type ReactElement, useCallback } from 'react';
import { type Fields, FormDialog, Loading, Select } from '../ui/Form.tsx';
import { openOverlay } from '../ui/Overlay.tsx';
import { useLoad } from '../ui/useLoad.ts';
import { LevelFields, settingOf } from './LevelFields.tsx';
import { describeLevel, LEVEL_NAMES } from './levels.ts';
import { localMutes } from './mutes.ts';

interface Props {
  group: string;
  /** Absent for the whole group. */
  channel?: string | undefined;
  title: string;
}

export const openLevelDialog = (props: Props): void => openOverlay(<LevelDialog {...props} />);

function LevelDialog({ group, channel, title }: Props): ReactElement {
  const client = useClient();
  const { data, error } = useLoad(useCallback(() => Promise.all([client.notifications({ group, channel }), client.rights(group)]), [client, group, channel]));
  const [settings, rights] = data ?? [];
  const [own, shared] = channel ? [settings?.channel, settings?.channelDefault] : [settings?.group, settings?.groupDefault];
  const mayManage = rights?.permissions.includes('manage');
  const inherited = effectiveLevel({ ...settings, [channel ? 'channel' : 'group']: undefined, global: undefined });
  const save = async (fields: Fields): Promise<void> => {
    if (!settings) return;
    const setting = settingOf(fields, own);
    const level = (fields('default') as Level | '') || undefined;
    // The default comes first, because the user may have lost the permission.
    if (mayManage && level !== shared) await client.setDefaultNotifications(group, channel, level);
    if (setting === 'unchanged') return;
    await client.setNotifications({ group, channel }, setting);
    if (channel) localMutes.set({ group, channel }, undefined);
  };
  return (
    <FormDialog title={`Notifications for ${title}`} action="Save" submit={save}>
      {!settings && <Loading error={error} />}
      {settings && (
        <>
          <p className="note">Now: {describeLevel(settings.current)}.</p>
          <LevelFields legend="Notify me about" setting={own} unset={['Default', describeLevel(inherited)]} levels={['all', 'mentions', 'named', 'none']} />
        </>
      )}
      {mayManage && (
        <Select
          label="Default for all members"
          name="default"
          hint="It applies to those who have not chosen a level."
          options={{ '': 'Not set', ...LEVEL_NAMES }}
          defaultValue={shared ?? ''}
        />
      )}
    </FormDialog>
  );
}
