import type { ButtonHTMLAttributes, ReactElement } from 'react';
import type { Action } from '../options.ts';

interface Props extends ButtonHTMLAttributes<HTMLButtonElement> {
  icon: NonNullable<Action['icon']>;
  /** The accessible name and the tooltip. */
  label: string;
}

export function IconButton({ icon: Icon, label, className = '', ...rest }: Props): ReactElement {
  return (
    <button type="button" className={`icon-button ${className}`} aria-label={label} title={label} {...rest}>
      <Icon size={18} />
    </button>
  );
}
