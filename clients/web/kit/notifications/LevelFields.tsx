// The fields for a level and its end, which the dialogs of all scopes share.
import type { Level, Setting, SettingInput } from '@throng/client';
import { type ReactElement, useEffect, useRef, useState } from 'react';
import { AppError } from '../errors.ts';
import { type Kit, useKit } from '../kit.ts';
import { Field, type Fields, Select } from '../ui/Form.tsx';
import { LEVEL_NAMES } from './levels.ts';

const HOUR_MS = 3_600_000;
/** The cluster refuses an expiry that is more than ten years ahead. */
const AHEAD_MS_MAX = 10 * 365 * 24 * HOUR_MS;
const DURATIONS = { forever: 'Until I change it', '1h': 'For 1 hour', '8h': 'For 8 hours', '24h': 'For 24 hours', time: 'Until a time…' } as const;

/** A time as the value of a `datetime-local` field. */
const fieldTimeOf = (time: Date): string => new Date(time.getTime() - time.getTimezoneOffset() * 60_000).toISOString().slice(0, 16);

interface Props {
  legend: string;
  setting: Setting | undefined;
  /** The label and the hint of the choice that removes the setting. */
  unset: [label: string, hint: string];
  levels: Level[];
}

export function LevelFields({ legend, setting, unset, levels }: Props): ReactElement {
  const kit = useKit();
  const [level, setLevel] = useState(setting?.level ?? '');
  const [duration, setDuration] = useState(setting?.until ? 'time' : 'forever');
  const choices = useRef<HTMLFieldSetElement>(null);
  useEffect(() => void (kit.mayFocus && choices.current?.querySelector<HTMLElement>(':checked')?.focus()), [kit]);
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
        {levels.map((item) => choice(item, kit.t(LEVEL_NAMES[item]), item === 'mentions' ? kit.t('Your name, your roles and @everyone') : undefined))}
      </fieldset>
      {level && (
        <div className="pair">
          <Select
            label={kit.t('Duration')}
            name="duration"
            options={kit.labels(DURATIONS)}
            value={duration}
            onChange={(event) => setDuration(event.currentTarget.value)}
          />
          {duration === 'time' && (
            <Field
              label={kit.t('Until')}
              type="datetime-local"
              name="until"
              defaultValue={fieldTimeOf(setting?.until ?? new Date(Date.now() + HOUR_MS))}
              required
            />
          )}
        </div>
      )}
      {level && duration !== 'forever' && setting && !setting.until && (
        <p className="note">
          {kit.t('This replaces your choice “{level}”. Afterwards, “{fallback}” applies.', { level: kit.t(LEVEL_NAMES[setting.level]), fallback: unset[0] })}
        </p>
      )}
    </>
  );
}

/** Checks and returns the chosen setting. It is `unchanged` if the fields are as they were: another device may have changed it meanwhile. */
export function settingOf(kit: Kit, fields: Fields, before: Setting | undefined): SettingInput | undefined | 'unchanged' {
  const [level, duration] = [fields('level') as Level | '', fields('duration')];
  const isSameEnd = before?.until ? fields('until') === fieldTimeOf(before.until) : !level || duration === 'forever';
  if (level === (before?.level ?? '') && isSameEnd) return 'unchanged';
  if (!level || duration === 'forever') return level || undefined;
  if (duration !== 'time') return { level, forMs: Number.parseInt(duration, 10) * HOUR_MS };
  const until = new Date(fields('until'));
  const aheadMs = until.getTime() - Date.now();
  if (!(aheadMs > 0 && aheadMs <= AHEAD_MS_MAX)) throw new AppError(kit.t('Choose a time in the future, within ten years.'));
  return { level, until };
}
