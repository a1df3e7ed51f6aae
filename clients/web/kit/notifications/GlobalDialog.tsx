// The settings for all groups: the global level, quiet hours, and the settings of this browser.
import type { Day, Level, QuietHours } from '@throng/client';
import { useClient } from '@throng/client/react';
import { type ReactElement, useCallback, useState } from 'react';
import { BrowserFields } from '../../page/src/notifications/BrowserFields.tsx';
import { AppError } from '../../page/src/site.ts';
import { explain } from '../errors.ts';
import { Field, type Fields, FormDialog, Loading, Select } from '../ui/Form.tsx';
import { useLoad } from '../ui/useLoad.ts';
import { LevelFields, settingOf } from './LevelFields.tsx';
import { LEVEL_NAMES } from './levels.ts';
import { isKnownZone } from './quiet.ts';

const DAYS: Record<Day, string> = { mon: 'Mon', tue: 'Tue', wed: 'Wed', thu: 'Thu', fri: 'Fri', sat: 'Sat', sun: 'Sun' };
const EVERY_DAY = Object.keys(DAYS) as Day[];
const NIGHTS: QuietHours = { days: EVERY_DAY, start: '22:00', end: '07:00', zone: Intl.DateTimeFormat().resolvedOptions().timeZone, level: 'none' };
const UNKNOWN_ZONE = 'This time zone is unknown. Enter one such as Europe/Berlin.';

const textOf = (hours: QuietHours | undefined): string => (hours ? [hours.days, hours.start, hours.end, hours.zone, hours.level].join() : '');

function hoursOf(fields: Fields): QuietHours | undefined {
  if (!fields('quiet')) return undefined;
  const days = EVERY_DAY.filter(fields);
  if (days.length === 0) throw new AppError('Choose at least one day.');
  return { days, start: fields('start'), end: fields('end'), zone: fields('zone').trim(), level: fields('quietLevel') as Level };
}

export function GlobalDialog(): ReactElement {
  const client = useClient();
  const { data: settings, error } = useLoad(useCallback(() => client.notifications('global'), [client]));
  // As an upper bound, `all` is the same as no setting.
  const global = settings?.global?.level === 'all' ? undefined : settings?.global;
  const save = async (fields: Fields): Promise<void> => {
    if (!settings) return;
    const [setting, hours] = [settingOf(fields, global), hoursOf(fields)];
    // Quiet hours come first, because the cluster may refuse a zone that this browser knows.
    if (textOf(hours) !== textOf(settings.quietHours)) {
      if (hours && !isKnownZone(hours.zone)) throw new AppError(UNKNOWN_ZONE);
      await client.setQuietHours(hours).catch(explain('invalid_field', UNKNOWN_ZONE));
    }
    if (setting !== 'unchanged') await client.setNotifications('global', setting);
  };
  return (
    <FormDialog title="Notifications" action="Save" submit={save}>
      <BrowserFields />
      {!settings && <Loading error={error} />}
      {settings && (
        <>
          <LevelFields
            legend="In all groups, notify me about at most"
            setting={global}
            unset={['No limit', 'Each group and channel keeps its level']}
            levels={['mentions', 'named', 'none']}
          />
          <small>Direct chats ignore this limit, unless it is “{LEVEL_NAMES.none}”.</small>
          <QuietFields hours={settings.quietHours} />
        </>
      )}
    </FormDialog>
  );
}

function QuietFields({ hours }: { hours: QuietHours | undefined }): ReactElement {
  const [isOn, setOn] = useState(hours !== undefined);
  const { days, start, end, zone, level } = hours ?? NIGHTS;
  // `all` suppresses nothing, so it is shown only if another client has set it.
  const { all: _, ...lower } = LEVEL_NAMES;
  return (
    <>
      <label className="check divided">
        <input type="checkbox" name="quiet" checked={isOn} onChange={(event) => setOn(event.currentTarget.checked)} />
        Quiet hours
      </label>
      {isOn && (
        <>
          <div className="pair">
            <Field label="From" type="time" name="start" defaultValue={start} required />
            <Field label="To" type="time" name="end" defaultValue={end} required />
          </div>
          <fieldset className="days">
            <legend>Starting on</legend>
            {EVERY_DAY.map((day) => (
              <label key={day}>
                <input type="checkbox" name={day} defaultChecked={days.includes(day)} />
                {DAYS[day]}
              </label>
            ))}
          </fieldset>
          <Field label="Time zone" name="zone" list="zones" defaultValue={zone} required />
          <Select label="Still notify me about" name="quietLevel" options={level === 'all' ? LEVEL_NAMES : lower} defaultValue={level} />
          <datalist id="zones">
            {Intl.supportedValuesOf('timeZone').map((name) => (
              <option key={name} value={name} />
            ))}
          </datalist>
        </>
      )}
    </>
  );
}
