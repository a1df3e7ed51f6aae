// Every write goes through `Action`: a button that exists only if the role allows the operation, and that asks for confirmation.
import { type ReactNode, useId, useLayoutEffect, useRef, useState } from 'react';
import { createPortal } from 'react-dom';
import { asApiError } from '../api/errors.ts';
import type { Operation } from '../api/operations.ts';
import { refresh, useCan } from '../api/query.ts';
import { Notice } from './layout.tsx';
import { showToast } from './Toast.tsx';

interface Props {
  operation: Operation;
  /** The label of the button, and of the dialog's submit button unless `submit` is given. */
  label: string;
  submit?: string;
  tone?: 'danger' | 'primary' | undefined;
  /** The dialog's heading, which names the target. */
  title: ReactNode;
  /** The consequences. */
  text: string;
  /** The dialog's fields. */
  children?: ReactNode;
  run: (form: FormData) => Promise<unknown>;
  /** The toast after success. */
  done: string;
}

export function Action(props: Props) {
  const [isOpen, setOpen] = useState(false);
  if (!useCan(props.operation)) return null;
  return (
    <>
      <button type="button" className={props.tone} aria-haspopup="dialog" onClick={() => setOpen(true)}>
        {props.label}
      </button>
      {isOpen && createPortal(<Confirmation {...props} onClose={() => setOpen(false)} />, document.body)}
    </>
  );
}

function Confirmation({ label, submit = label, tone, title, text, children, run, done, onClose }: Props & { onClose: () => void }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const titleId = useId();
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState('');
  useLayoutEffect(() => dialog.current?.showModal(), []);

  async function confirm(form: HTMLFormElement): Promise<void> {
    setBusy(true);
    setError('');
    try {
      await run(new FormData(form));
      dialog.current?.close();
      showToast(done);
      refresh();
    } catch (cause) {
      const { message } = asApiError(cause);
      // The dialog can be gone by now, such as after the browser's Back button.
      if (dialog.current?.open) setError(message);
      else showToast(message);
    }
    setBusy(false);
  }

  return (
    <dialog ref={dialog} aria-labelledby={titleId} onClose={onClose} onCancel={(event) => isBusy && event.preventDefault()}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          if (!isBusy) void confirm(event.currentTarget);
        }}
      >
        <h2 id={titleId}>{title}</h2>
        <p className="detail">{text}</p>
        {children}
        {error && <Notice tone="danger">{error}</Notice>}
        <div className="actions">
          <button type="button" disabled={isBusy} onClick={() => dialog.current?.close()}>
            Cancel
          </button>
          <button type="submit" className={tone === 'danger' ? 'primary danger' : 'primary'} aria-disabled={isBusy}>
            {submit}
          </button>
        </div>
      </form>
    </dialog>
  );
}
