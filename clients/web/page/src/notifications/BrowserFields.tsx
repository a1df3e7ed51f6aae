// The settings of this browser, which apply at once: its permission for notifications, and the switch for push.

import { useClient } from '@throng/client/react';
import { type ReactElement, useId, useState } from 'react';
import { t } from '../language.ts';
import { isPushOn, NO_SERVER_KEY, turnPushOff, turnPushOn } from '../push/registration.ts';
import { isPushSupported } from '../push/subscription.ts';
import { AppError, webPushKey } from '../site.ts';
import { pushOwner } from '../state/pushOwner.ts';
import { controls } from '../state/session.ts';
import { useStore } from '../state/store.ts';
import { type LoadState, useLoad } from '../useLoad.ts';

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
    <div className="browser-fields">
      {permission === 'denied' && <p className="note">{t('This browser blocks notifications. Allow them in its settings for this site.')}</p>}
      {permission === 'default' && (
        <p className="note">
          {t('This browser shows no notifications yet.')}{' '}
          <button type="button" className="link" onClick={request}>
            {t('Turn on notifications')}
          </button>
        </p>
      )}
      <PushSwitch permission={permission} request={request} />
    </div>
  );
}

/** The reason why push cannot be turned on, if there is one. */
function unavailableReasonOf(permission: PermissionProps['permission'], serverKey: LoadState<string | null>): string | undefined {
  if (!isSecureContext) return t('They need a secure address: HTTPS or localhost.');
  if (!isPushSupported()) return t('This browser does not support them.');
  if (serverKey.data === null) return t(NO_SERVER_KEY);
  return permission === 'denied' ? t('They need this browser’s permission.') : serverKey.error;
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
    if ((await request()) !== 'granted') throw new AppError(t('Allow notifications to turn this on.'));
    await turnPushOn(client, serverKey.data as string);
  };
  const toggle = (): void => {
    if (isBusy) return;
    setBusy(true);
    setFailure('');
    (isOn ? turnPushOff(client) : turnOn()).catch((error) => setFailure(controls.get()?.describeError(error) ?? '')).finally(() => setBusy(false));
  };
  const hint =
    owner && !isOn
      ? t('This browser gets those of {name}. Turn this on to get yours instead.', { name: owner.user })
      : t('Notify me in this browser even when throng is closed.');
  return (
    <div className="push">
      <label htmlFor={id}>{t('Push notifications')}</label>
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
        {isBusy && !isOn ? t('Turning on…') : (unavailableReason ?? hint)}
      </small>
      <p className="form-error" role="alert">
        {failure}
      </p>
    </div>
  );
}
