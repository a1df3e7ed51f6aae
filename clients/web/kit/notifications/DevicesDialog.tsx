// The user's registered devices.
import type { Device } from '@throng/client';
import { useClient } from '@throng/client/react';
import { Monitor, Smartphone } from 'lucide-react';
import { type ReactElement, useCallback, useRef, useState } from 'react';
import { signOut } from '../../page/src/notifications/device.ts';
import { describe } from '../errors.ts';
import { dayOf } from '../format.ts';
import { Loading } from '../ui/Form.tsx';
import { Dialog } from '../ui/Overlay.tsx';
import { useLoad } from '../ui/useLoad.ts';

export function DevicesDialog(): ReactElement {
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
    <Dialog title="Devices">
      {!devices && <Loading error={error} />}
      <ul ref={list} className="groups devices" aria-label="Devices" tabIndex={-1}>
        {devices?.map((device) => {
          const { name, provider, seen } = device;
          const Icon = provider && provider !== 'webpush' ? Smartphone : Monitor;
          return (
            <li key={name}>
              <span className="avatar">
                <Icon size={20} />
              </span>
              <strong dir="auto">{isOwn(device) ? 'This browser' : name}</strong>
              <small>{[isOwn(device) ? name : `Last seen: ${dayOf(seen)}`, provider && `push by ${provider}`].filter(Boolean).join(' · ')}</small>
              {isOwn(device) ? (
                <button type="button" className="button" onClick={() => signOut(client)}>
                  Sign out
                </button>
              ) : (
                <button
                  type="button"
                  className="button"
                  aria-label={`Remove ${name}`}
                  onClick={() => remove(name).catch((cause) => setFailure(describe(cause)))}
                >
                  Remove
                </button>
              )}
            </li>
          );
        })}
      </ul>
      {devices && (
        <small>{devices.length > 0 ? 'A removed device stays signed in, and returns when the app is next opened on it.' : 'No device is registered.'}</small>
      )}
      <p className="form-error" role="alert">
        {failure}
      </p>
    </Dialog>
  );
}
