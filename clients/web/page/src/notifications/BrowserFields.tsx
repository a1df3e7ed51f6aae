// The settings of this browser, which apply at once: its permission for notifications, and the switch for push.
import { useClient } from '@throng/client/react';
import { type ReactElement, useId, useState } from 'react';
import { describe } from '../../../kit/errors.ts';
import { useStore } from '../../../kit/state/store.ts';
import { type LoadState, useLoad } from '../../../kit/ui/useLoad.ts';
import { isPushOn, NO_SERVER_KEY, turnPushOff, turnPushOn } from '../push/registration.ts';
import { isPushSupported } from '../push/subscription.ts';
import { AppError, webPushKey } from '../site.ts';
import { pushOwner } from '../state/pushOwner.ts';

interface PermissionProps {
  /** `undefined` in a browser without notifications. */
  permission: NotificationPermission | undefined;
  request: () => Promise<NotificationPermission>;
}

export function BrowserFields(): ReactElement {
  const [permission, setPermission] = useState(globalThis.Notification?.permission);
  const request = async (): Promise<NotificationPermission> => {
    const response = await Notification.requestPermission();
    setPermission(response);
    return response;
  };
  return (
    <>
      {permission === 'denied' && <p className="note">This browser blocks notifications. Allow them in its settings for this site.</p>}
      {permission === 'default' && (
        <p className="note">
          This browser shows no notifications yet.{' '}
          <button type="button" className="link" onClick={request}>
            Turn on notifications
          </button>
        </p>
      )}
      <PushSwitch permission={permission} request={request} />
    </>
  );
}

/** The reason why push cannot be turned on, if there is one. */
function unavailableReasonOf(permission: PermissionProps['permission'], serverKey: LoadState<string | null>): string | undefined {
  if (!isSecureContext) return 'They need a secure address: HTTPS or localhost.';
  if (!isPushSupported()) return 'This browser does not support them.';
  if (serverKey.data === null) return NO_SERVER_KEY;
  return permission === 'denied' ? 'They need this browser’s permission.' : serverKey.error;
}

function PushSwitch({ permission, request }: PermissionProps): ReactElement {
  const client = useClient();
  const id = useId();
  const owner = useStore(pushOwner);
  const serverKey = useLoad(webPushKey);
  const [isBusy, setBusy] = useState(false);
  const [failure, setFailure] = useState('');
  const [isOn, unavailableReason] = [isPushOn(), unavailableReasonOf(permission, serverKey)];
  const turnOn = async (): Promise<void> => {
    if ((await request()) !== 'granted') throw new AppError('Allow notifications to turn this on.');
    await turnPushOn(client, serverKey.data as string);
  };
  const toggle = (): void => {
    if (isBusy) return;
    setBusy(true);
    setFailure('');
    (isOn ? turnPushOff(client) : turnOn()).catch((error) => setFailure(describe(error))).finally(() => setBusy(false));
  };
  const hint =
    owner && !isOn ? `This browser gets those of ${owner.user}. Turn this on to get yours instead.` : 'Notify me in this browser even when throng is closed.';
  return (
    <div className="push">
      <label htmlFor={id}>Push notifications</label>
      <button
        type="button"
        role="switch"
        id={id}
        aria-checked={isOn}
        aria-busy={isBusy}
        aria-describedby={`${id}-hint`}
        disabled={!isOn && (unavailableReason !== undefined || !serverKey.data)}
        onClick={toggle}
      />
      <small id={`${id}-hint`} role="status">
        {isBusy && !isOn ? 'Turning on…' : (unavailableReason ?? hint)}
      </small>
      <p className="form-error" role="alert">
        {failure}
      </p>
    </div>
  );
}
