// The user's level for a group or a channel, and for moderators the default of all members.
import { effectiveLevel, type Level } from '@throng/client';
import { useClient } from '@throng/client/react';
import { type ReactElement, useCallback } from 'react';
import { type Kit, useKit } from '../kit.ts';
import { type Fields, FormDialog, Loading, Select } from '../ui/Form.tsx';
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

export const openLevelDialog = (kit: Kit, props: Props): void => kit.openOverlay(<LevelDialog {...props} />);

function LevelDialog({ group, channel, title }: Props): ReactElement {
  const kit = useKit();
  const client = useClient();
  const { data, error } = useLoad(useCallback(() => Promise.all([client.notifications({ group, channel }), client.rights(group)]), [client, group, channel]));
  const [settings, rights] = data ?? [];
  const [own, shared] = channel ? [settings?.channel, settings?.channelDefault] : [settings?.group, settings?.groupDefault];
  const mayManage = rights?.permissions.includes('manage');
  const inherited = effectiveLevel({ ...settings, [channel ? 'channel' : 'group']: undefined, global: undefined });
  const save = async (fields: Fields): Promise<void> => {
    if (!settings) return;
    const setting = settingOf(kit, fields, own);
    const level = (fields('default') as Level | '') || undefined;
    // The default comes first, because the user may have lost the permission.
    if (mayManage && level !== shared) await client.setDefaultNotifications(group, channel, level);
    if (setting === 'unchanged') return;
    await client.setNotifications({ group, channel }, setting);
    if (channel) localMutes(kit).set({ group, channel }, undefined);
  };
  return (
    <FormDialog title={kit.t('Notifications for {name}', { name: title })} action={kit.t('Save')} submit={save}>
      {!settings && <Loading error={error} />}
      {settings && (
        <>
          <p className="note">{kit.t('Now: {level}.', { level: describeLevel(kit, settings.current) })}</p>
          <LevelFields
            legend={kit.t('Notify me about')}
            setting={own}
            unset={[kit.t('Default'), describeLevel(kit, inherited)]}
            levels={['all', 'mentions', 'named', 'none']}
          />
        </>
      )}
      {mayManage && (
        <Select
          label={kit.t('Default for all members')}
          name="default"
          hint={kit.t('It applies to those who have not chosen a level.')}
          options={{ '': kit.t('Not set'), ...kit.labels(LEVEL_NAMES) }}
          defaultValue={shared ?? ''}
        />
      )}
    </FormDialog>
  );
}
