// The settings for all groups: the global level, quiet hours, and the settings of this browser.
import type { Day, Level, QuietHours } from '@throng/client';
import { useClient } from '@throng/client/react';
import { type ReactElement, useCallback, useId, useState } from 'react';
import { AppError, explain } from '../errors.ts';
import { type Kit, useKit } from '../kit.ts';
import type { TextKey } from '../strings.ts';
import { Slot } from '../ui/Box.tsx';
import { Field, type Fields, FormDialog, Loading, Select } from '../ui/Form.tsx';
import { useLoad } from '../ui/useLoad.ts';
import { LevelFields, settingOf } from './LevelFields.tsx';
import { LEVEL_NAMES } from './levels.ts';
import { isKnownZone } from './quiet.ts';

const DAYS: Record<Day, TextKey> = { mon: 'Mon', tue: 'Tue', wed: 'Wed', thu: 'Thu', fri: 'Fri', sat: 'Sat', sun: 'Sun' };
const EVERY_DAY = Object.keys(DAYS) as Day[];
const nights = (): QuietHours => ({ days: EVERY_DAY, start: '22:00', end: '07:00', zone: Intl.DateTimeFormat().resolvedOptions().timeZone, level: 'none' });
const UNKNOWN_ZONE = 'This time zone is unknown. Enter one such as Europe/Berlin.';

const textOf = (hours: QuietHours | undefined): string => (hours ? [hours.days, hours.start, hours.end, hours.zone, hours.level].join() : '');

function hoursOf(kit: Kit, fields: Fields): QuietHours | undefined {
  if (!fields('quiet')) return undefined;
  const days = EVERY_DAY.filter(fields);
  if (days.length === 0) throw new AppError(kit.t('Choose at least one day.'));
  return { days, start: fields('start'), end: fields('end'), zone: fields('zone').trim(), level: fields('quietLevel') as Level };
}

export function GlobalDialog(): ReactElement {
  const kit = useKit();
  const client = useClient();
  const { data: settings, error } = useLoad(useCallback(() => client.notifications('global'), [client]));
  // As an upper bound, `all` is the same as no setting.
  const global = settings?.global?.level === 'all' ? undefined : settings?.global;
  const save = async (fields: Fields): Promise<void> => {
    if (!settings) return;
    const [setting, hours] = [settingOf(kit, fields, global), hoursOf(kit, fields)];
    // Quiet hours come first, because the cluster may refuse a zone that this browser knows.
    if (textOf(hours) !== textOf(settings.quietHours)) {
      if (hours && !isKnownZone(hours.zone)) throw new AppError(kit.t(UNKNOWN_ZONE));
      await client.setQuietHours(hours).catch(explain('invalid_field', kit.t(UNKNOWN_ZONE)));
    }
    if (setting !== 'unchanged') await client.setNotifications('global', setting);
  };
  return (
    <FormDialog title={kit.t('Notifications')} action={kit.t('Save')} submit={save}>
      {kit.options.notificationSettings && <Slot>{kit.options.notificationSettings}</Slot>}
      {!settings && <Loading error={error} />}
      {settings && (
        <>
          <LevelFields
            legend={kit.t('In all groups, notify me about at most')}
            setting={global}
            unset={[kit.t('No limit'), kit.t('Each group and channel keeps its level')]}
            levels={['mentions', 'named', 'none']}
          />
          <small>{kit.t('Direct chats ignore this limit, unless it is “{level}”.', { level: kit.t(LEVEL_NAMES.none) })}</small>
          <QuietFields hours={settings.quietHours} />
        </>
      )}
    </FormDialog>
  );
}

function QuietFields({ hours }: { hours: QuietHours | undefined }): ReactElement {
  const kit = useKit();
  const listId = useId();
  const [isOn, setOn] = useState(hours !== undefined);
  const { days, start, end, zone, level } = hours ?? nights();
  // `all` suppresses nothing, so it is shown only if another client has set it.
  const { all: _, ...lower } = LEVEL_NAMES;
  return (
    <>
      <label className="check divided">
        <input type="checkbox" name="quiet" checked={isOn} onChange={(event) => setOn(event.currentTarget.checked)} />
        {kit.t('Quiet hours')}
      </label>
      {isOn && (
        <>
          <div className="pair">
            <Field label={kit.t('From')} type="time" name="start" defaultValue={start} required />
            <Field label={kit.t('To')} type="time" name="end" defaultValue={end} required />
          </div>
          <fieldset className="days">
            <legend>{kit.t('Starting on')}</legend>
            {EVERY_DAY.map((day) => (
              <label key={day}>
                <input type="checkbox" name={day} defaultChecked={days.includes(day)} />
                {kit.t(DAYS[day])}
              </label>
            ))}
          </fieldset>
          <Field label={kit.t('Time zone')} name="zone" list={listId} defaultValue={zone} required />
          <Select label={kit.t('Still notify me about')} name="quietLevel" options={kit.labels(level === 'all' ? LEVEL_NAMES : lower)} defaultValue={level} />
          <datalist id={listId}>
            {Intl.supportedValuesOf('timeZone').map((name) => (
              <option key={name} value={name} />
            ))}
          </datalist>
        </>
      )}
    </>
  );
}
