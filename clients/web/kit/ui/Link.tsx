import type { AnchorHTMLAttributes, MouseEvent, ReactElement } from 'react';
import { useKit } from '../kit.ts';
import type { Route } from '../options.ts';
import { copyOf } from '../state/route.ts';

/** An anchor that leads to a view. If the host gives views an address, a modified click opens a tab, as usual. */
export function Link({ to, ...rest }: AnchorHTMLAttributes<HTMLAnchorElement> & { to: Route }): ReactElement {
  const kit = useKit();
  const href = kit.options.hrefOf?.(copyOf(to));
  const onClick = (event: MouseEvent): void => {
    if (href && (event.ctrlKey || event.metaKey || event.shiftKey || event.altKey)) return;
    event.preventDefault();
    kit.navigate(to);
  };
  // Without an address, an anchor has neither a role nor keyboard support.
  const fallback: typeof rest = href ? {} : { role: 'link', tabIndex: 0, onKeyDown: (event) => event.key === 'Enter' && event.currentTarget.click() };
  return <a href={href} onClick={onClick} {...fallback} {...rest} />;
}
