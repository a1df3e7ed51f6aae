import type { AnchorHTMLAttributes, MouseEvent, ReactElement } from 'react';
import type { Route } from '../../page/src/state/path.ts';
import { hrefOf, navigate } from '../../page/src/state/route.ts';

/** An anchor that leads to a view of the app. A modified click opens a tab, as usual. */
export function Link({ to, ...rest }: AnchorHTMLAttributes<HTMLAnchorElement> & { to: Route }): ReactElement {
  const onClick = (event: MouseEvent): void => {
    if (event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
    event.preventDefault();
    navigate(to);
  };
  return <a href={hrefOf(to)} onClick={onClick} {...rest} />;
}
