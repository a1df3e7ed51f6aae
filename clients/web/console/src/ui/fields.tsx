// Form fields. A dialog reads its fields from its `FormData`.
import { type ReactNode, useEffect, useState } from 'react';
import { formatDuration } from '../format.ts';

export const textOf = (form: FormData, name: string): string => String(form.get(name) ?? '').trim();

export function Field({ label, hint, children }: { label: ReactNode; hint?: string; children: ReactNode }) {
  return (
    // biome-ignore lint/a11y/noLabelWithoutControl: the control is among the children.
    <label className="field">
      <span>{label}</span>
      {children}
      {hint && <small>{hint}</small>}
    </label>
  );
}

export function Checkbox({ name, label, checked = false }: { name: string; label: string; checked?: boolean }) {
  return (
    <label className="checkbox">
      <input type="checkbox" name={name} defaultChecked={checked} /> {label}
    </label>
  );
}

/** A choice of durations in seconds. `zero` labels the choice 0. */
export function DurationField({ name, label, choices, selected, zero }: { name: string; label: string; choices: number[]; selected?: number; zero?: string }) {
  const [value, setValue] = useState(String(selected ?? choices[0]));
  return (
    <Field label={label}>
      <select name={name} value={value} onChange={(event) => setValue(event.currentTarget.value)}>
        {choices.map((seconds) => (
          <option key={seconds} value={seconds}>
            {seconds === 0 ? zero : formatDuration(seconds)}
          </option>
        ))}
      </select>
    </Field>
  );
}

/** The value of a `DurationField`; undefined for 0. */
export const secondsOf = (form: FormData, name: string): number | undefined => Number(form.get(name)) || undefined;

const REASON_BYTES_MAX = 512;

export function ReasonField({ hint = 'Optional. It goes to the app’s events, if those are on.' }: { hint?: string }) {
  const validate = (input: HTMLInputElement): void =>
    input.setCustomValidity(new Blob([input.value]).size > REASON_BYTES_MAX ? `Shorten the reason to ${REASON_BYTES_MAX} bytes.` : '');
  return (
    <Field label="Reason" hint={hint}>
      <input name="reason" autoComplete="off" onInput={(event) => validate(event.currentTarget)} />
    </Field>
  );
}

export const reasonOf = (form: FormData): { reason: string | undefined } => ({ reason: textOf(form, 'reason') || undefined });

const DEBOUNCE_MS = 250;

/** Follows `value` once it has stopped changing. */
export function useDebounced<T>(value: T): T {
  const [settled, setSettled] = useState(value);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(value), DEBOUNCE_MS);
    return () => clearTimeout(timer);
  }, [value]);
  return settled;
}

export function SearchField({ name = 'search', label, value, onChange }: { name?: string; label: string; value: string; onChange: (value: string) => void }) {
  return (
    <input
      type="search"
      name={name}
      aria-label={label}
      placeholder={label}
      spellCheck={false}
      value={value}
      onChange={(event) => onChange(event.currentTarget.value)}
    />
  );
}
