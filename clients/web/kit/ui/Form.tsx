// Forms that wait for the server. After a failure they show the reason and keep the input.
import { type InputHTMLAttributes, type ReactElement, type ReactNode, type SelectHTMLAttributes, type SyntheticEvent, useRef, useState } from 'react';
import { type Kit, useKit } from '../kit.ts';
import { Dialog } from './Overlay.tsx';

/** Returns the value of a field by its name. */
export type Fields = (name: string) => string;

type Submit = (fields: Fields) => Promise<unknown>;

export function useSubmit(submit: Submit): { onSubmit: (event: SyntheticEvent<HTMLFormElement>) => void; isBusy: boolean; error: string } {
  const kit = useKit();
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState('');
  const onSubmit = (event: SyntheticEvent<HTMLFormElement>): void => {
    event.preventDefault();
    if (isBusy) return;
    const data = new FormData(event.currentTarget);
    setBusy(true);
    setError('');
    submit((name) => String(data.get(name) ?? ''))
      .catch((failure) => setError(kit.describe(failure)))
      .finally(() => setBusy(false));
  };
  return { onSubmit, isBusy, error };
}

interface FormDialogProps {
  title: string;
  /** The label of the submit button. */
  action: string;
  isDangerous?: boolean;
  submit: Submit;
  children: ReactNode;
}

export function FormDialog({ title, action, isDangerous = false, submit, children }: FormDialogProps): ReactElement {
  const kit = useKit();
  const form = useRef<HTMLFormElement>(null);
  const { onSubmit, isBusy, error } = useSubmit(async (fields) => {
    await submit(fields);
    // The user may have opened another dialog meanwhile.
    if (form.current) kit.closeOverlay();
  });
  return (
    <Dialog title={title}>
      <form ref={form} onSubmit={onSubmit}>
        {children}
        <p className="form-error" role="alert">
          {error}
        </p>
        <footer>
          <button type="button" className="button" onClick={kit.closeOverlay}>
            {kit.t('Cancel')}
          </button>
          <button type="submit" className={`button ${isDangerous ? 'danger' : 'primary'}`} aria-busy={isBusy} data-initial-focus>
            {action}
          </button>
        </footer>
      </form>
    </Dialog>
  );
}

/** Asks before a destructive action. */
export function confirm(kit: Kit, title: string, consequence: string, action: string, run: () => Promise<unknown>): void {
  kit.openOverlay(
    <FormDialog title={title} action={action} isDangerous submit={run}>
      <p>{consequence}</p>
    </FormDialog>,
  );
}

export function Field({ label, hint, ...input }: InputHTMLAttributes<HTMLInputElement> & { label: string; hint?: string }): ReactElement {
  return (
    <label className="field">
      <span>{label}</span>
      <input dir="auto" autoComplete="off" {...input} />
      {hint && <small>{hint}</small>}
    </label>
  );
}

interface SelectProps extends SelectHTMLAttributes<HTMLSelectElement> {
  label: string;
  hint?: string;
  /** The labels, by value. */
  options: Record<string, string>;
}

export function Select({ label, hint, options, ...select }: SelectProps): ReactElement {
  return (
    <label className="field">
      <span>{label}</span>
      <select {...select}>
        {Object.entries(options).map(([value, text]) => (
          <option key={value} value={value}>
            {text}
          </option>
        ))}
      </select>
      {hint && <small>{hint}</small>}
    </label>
  );
}

interface ChoicesProps {
  legend: string;
  name: string;
  /** The labels, by value. */
  options: Record<string, string>;
  /** By default the first option. */
  initial?: string | undefined;
}

/** A group of radio buttons. */
export function Choices({ legend, name, options, initial = Object.keys(options)[0] }: ChoicesProps): ReactElement {
  return (
    <fieldset className="choices">
      <legend>{legend}</legend>
      {Object.entries(options).map(([value, label]) => (
        <label key={value}>
          <input type="radio" name={name} value={value} defaultChecked={value === initial} />
          {label}
        </label>
      ))}
    </fieldset>
  );
}

/** Stands in for content that is loading, or has failed to. */
export function Loading({ error }: { error: string | undefined }): ReactElement {
  const kit = useKit();
  return (
    <p className={error ? 'form-error' : 'empty'} role="status">
      {error ?? kit.t('Loading…')}
    </p>
  );
}

/** Parses a list of user names that are separated by commas. */
export const namesIn = (input: string): string[] =>
  input
    .split(',')
    .map((name) => name.normalize().trim().replace(/^@/, ''))
    .filter(Boolean);
