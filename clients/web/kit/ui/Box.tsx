// The root element of each exported component. It scopes the styles, and contains the dialogs and notices that start in it.
import { useConnectionState, useRateLimits } from '@throng/client/react';
import { type HTMLAttributes, type ReactElement, type ReactNode, useContext, useLayoutEffect, useMemo, useRef } from 'react';
import { delaysSends } from '../conversation/Delay.tsx';
import { endOf, isTokenRefused, rateLimitTextOf, TOKEN_REFUSED } from '../errors.ts';
import { Kit, KitContext, useKit } from '../kit.ts';
import { useStore } from '../state/store.ts';
import { ErrorBoundary } from './ErrorBoundary.tsx';
import { Overlay } from './Overlay.tsx';
import { Toasts } from './Toasts.tsx';

export type BoxProps = Pick<HTMLAttributes<HTMLElement>, 'className' | 'style'>;

export function Box({ className, style, children }: BoxProps & { children: ReactNode }): ReactElement {
  const outer = useContext(KitContext);
  if (!outer) throw new Error('the components of @throng/client/kit need a <ChatProvider> above them');
  const ref = useRef<HTMLDivElement>(null);
  const provider = outer.kit?.provider;
  const kit = useMemo(() => provider && new Kit(provider, ref), [provider]);
  const context = useMemo(() => ({ ...outer, kit }), [outer, kit]);
  useLayoutEffect(() => {
    if (!provider) return;
    const { boxes, overlay } = provider;
    boxes.set([...boxes.get(), ref]);
    return () => {
      boxes.set(boxes.get().filter((other) => other !== ref));
      if (overlay.get()?.box === ref) overlay.set(undefined);
    };
  }, [provider]);
  return (
    <div
      ref={ref}
      className={className ? `throng ${className}` : 'throng'}
      style={style}
      data-theme={outer.theme}
      lang={kit?.options.locale}
      aria-busy={!kit && !outer.failure}
    >
      {outer.failure && (
        <p className="empty" role="alert">
          {outer.failure}
        </p>
      )}
      {kit && (
        <KitContext.Provider key={kit.provider.key} value={context}>
          <ErrorBoundary
            fallback={
              <p className="empty" role="alert">
                {kit.t('Something went wrong. Reload the page to continue; your drafts are saved.')}
              </p>
            }
          >
            <div className="box-area">
              {children}
              <ConnectionStatus />
              <Toasts />
              <Overlay />
            </div>
          </ErrorBoundary>
        </KitContext.Provider>
      )}
    </div>
  );
}

/** The main pane. It is the page's main landmark only if the chat is the whole page. */
export function Main({ className, ...rest }: HTMLAttributes<HTMLElement>): ReactElement {
  const Tag = useKit().options.fillsPage ? 'main' : 'section';
  return <Tag className={`main ${className}`} {...rest} />;
}

/** Content from the host, which the kit's styles leave alone. */
export const Slot = ({ children }: { children: ReactNode }): ReactElement => <div className="throng-slot">{children}</div>;

function ConnectionStatus(): ReactNode {
  const kit = useKit();
  const state = useConnectionState();
  // A pending message and a search explain their own waits.
  const limit = useRateLimits().find((rateLimit) => !delaysSends(rateLimit) && rateLimit.kind !== 'search');
  if (useStore(kit.provider.boxes)[0] !== kit.box) return null;
  // A reload does not help a client that has never connected.
  const isRefused = state.is === 'closed' && !kit.client.user && state.code !== 'closed' && state.code !== 'suspended';
  return (
    <div className="connection" role="status">
      {isRefused && <p>{kit.t('The chat is not available.')}</p>}
      {state.is === 'closed' && state.code !== 'closed' && !isRefused && (
        <p>
          {state.code === 'suspended' ? kit.t('Your account is suspended{until}.', { until: endOf(kit, state.why) }) : kit.t('You are disconnected.')}
          <button type="button" className="link" onClick={() => location.reload()}>
            {kit.t('Reload')}
          </button>
        </p>
      )}
      {state.is !== 'closed' && state.why && (
        <p>
          <span className="spinner" />
          {state.is === 'connecting' && state.code === 'rate_limited'
            ? kit.t('You are connected in too many windows or on too many devices. Close one to continue here.')
            : kit.t(isTokenRefused(state) ? TOKEN_REFUSED : 'Reconnecting… Messages are sent when the connection is back.')}
        </p>
      )}
      {state.is === 'open' && !state.why && limit && (
        <p>
          <span className="spinner" />
          {kit.t('{reason} Waiting…', { reason: rateLimitTextOf(kit, limit) })}
        </p>
      )}
    </div>
  );
}
