// The user's registered devices.
import type { Device } from '@throng/client';
import { useClient } from '@throng/client/react';
import { Monitor, Smartphone } from 'lucide-react';
import { type ReactElement, useCallback, useRef, useState } from 'react';
import { dayOf } from '../format.ts';
import { useKit } from '../kit.ts';
import { Loading } from '../ui/Form.tsx';
import { Dialog } from '../ui/Overlay.tsx';
import { useLoad } from '../ui/useLoad.ts';

export function DevicesDialog(): ReactElement {
  const kit = useKit();
  const client = useClient();
  const { data, error } = useLoad(useCallback(() => client.devices(), [client]));
  const [removed, setRemoved] = useState<string[]>([]);
  const [failure, setFailure] = useState('');
  const list = useRef<HTMLUListElement>(null);
  const isOwn = ({ name }: Device): boolean => name === client.device;
  const devices = data?.filter(({ name }) => !removed.includes(name)).sort((a, b) => Number(isOwn(b)) - Number(isOwn(a)));
  const remove = async (name: string): Promise<void> => {
    setFailure('');
    await client.removeDevice(name);
    // The focused button is about to go.
    list.current?.focus();
    setRemoved((before) => [...before, name]);
  };
  return (
    <Dialog title={kit.t('Devices')}>
      {!devices && <Loading error={error} />}
      <ul ref={list} className="groups devices" aria-label={kit.t('Devices')} tabIndex={-1}>
        {devices?.map((device) => {
          const { name, provider, seen } = device;
          const Icon = provider && provider !== 'webpush' ? Smartphone : Monitor;
          return (
            <li key={name}>
              <span className="avatar">
                <Icon size={20} />
              </span>
              <strong dir="auto">{isOwn(device) ? kit.t('This browser') : name}</strong>
              <small>
                {[isOwn(device) ? name : kit.t('Last seen: {day}', { day: dayOf(kit, seen) }), provider && kit.t('push by {provider}', { provider })]
                  .filter(Boolean)
                  .join(' · ')}
              </small>
              {isOwn(device) ? (
                kit.options.onSignOut && (
                  <button type="button" className="button" onClick={() => kit.options.onSignOut?.()}>
                    {kit.t('Sign out')}
                  </button>
                )
              ) : (
                <button
                  type="button"
                  className="button"
                  aria-label={kit.t('Remove {name}', { name })}
                  onClick={() => remove(name).catch((cause) => setFailure(kit.describe(cause)))}
                >
                  {kit.t('Remove')}
                </button>
              )}
            </li>
          );
        })}
      </ul>
      {devices && (
        <small>
          {devices.length > 0 ? kit.t('A removed device stays signed in, and returns when the app is next opened on it.') : kit.t('No device is registered.')}
        </small>
      )}
      <p className="form-error" role="alert">
        {failure}
      </p>
    </Dialog>
  );
}
