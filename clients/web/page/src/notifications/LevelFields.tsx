// The fields for a level and its end, which the dialogs of all scopes share.
import type { Level } from '@throng/client';
import type { Setting, SettingInput } from '@throng/client/notifications';
import { type ReactElement, useEffect, useRef, useState } from 'react';
import { AppError } from '../site.ts';
import { Field, type Fields, Select } from '../ui/Form.tsx';
import { LEVEL_NAMES } from './levels.ts';

const HOUR_MS = 3_600_000;
/** The last minute with a four-digit year. Other clients may set a later expiry. */
const FIELD_MS_MAX = Date.UTC(9999, 11, 31, 23, 59);
const DURATIONS = { forever: 'Until I change it', '1h': 'For 1 hour', '8h': 'For 8 hours', '24h': 'For 24 hours', time: 'Until a time…' };
const HINTS: Partial<Record<Level, string>> = { mentions: 'Your name, your roles and @everyone' };

/** A time as the value of a `datetime-local` field. */
const fieldTimeOf = (time: Date): string => new Date(Math.min(time.getTime() - time.getTimezoneOffset() * 60_000, FIELD_MS_MAX)).toISOString().slice(0, 16);

interface Props {
  legend: string;
  setting: Setting | undefined;
  /** The label and the hint of the choice that removes the setting. */
  unset: [label: string, hint: string];
  levels: Level[];
}

export function LevelFields({ legend, setting, unset, levels }: Props): ReactElement {
  const [level, setLevel] = useState(setting?.level ?? '');
  const [duration, setDuration] = useState(setting?.until ? 'time' : 'forever');
  const choices = useRef<HTMLFieldSetElement>(null);
  useEffect(() => choices.current?.querySelector<HTMLElement>(':checked')?.focus(), []);
  const choice = (value: string, label: string, hint?: string): ReactElement => (
    <label key={value}>
      <input type="radio" name="level" value={value} checked={value === level} onChange={() => setLevel(value)} />
      <span>
        {label}
        {hint && <small>{hint}</small>}
      </span>
    </label>
  );
  return (
    <>
      <fieldset ref={choices} className="choices levels">
        <legend>{legend}</legend>
        {choice('', ...unset)}
        {levels.map((one) => choice(one, LEVEL_NAMES[one], HINTS[one]))}
      </fieldset>
      {level && (
        <div className="pair">
          <Select label="Duration" name="duration" options={DURATIONS} value={duration} onChange={(event) => setDuration(event.currentTarget.value)} />
          {duration === 'time' && (
            <Field label="Until" type="datetime-local" name="until" defaultValue={fieldTimeOf(setting?.until ?? new Date(Date.now() + HOUR_MS))} required />
          )}
        </div>
      )}
    </>
  );
}

/** Calls `save` with the chosen setting, unless the fields are as they were: another device may have changed it meanwhile. */
export async function saveLevel(fields: Fields, before: Setting | undefined, save: (setting: SettingInput | undefined) => Promise<void>): Promise<void> {
  const [level, duration] = [fields('level') as Level | '', fields('duration')];
  const isSameEnd = before?.until ? fields('until') === fieldTimeOf(before.until) : !level || duration === 'forever';
  if (level === (before?.level ?? '') && isSameEnd) return;
  if (!level || duration === 'forever') return save(level || undefined);
  if (duration !== 'time') return save({ level, until: Number.parseInt(duration, 10) * HOUR_MS });
  const until = new Date(fields('until'));
  if (!(until.getTime() > Date.now())) throw new AppError('Choose a time in the future.');
  return save({ level, until });
}
