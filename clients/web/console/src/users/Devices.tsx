// A user's registered devices, and the sign-out of all sessions.
import { call } from '../api/call.ts';
import { useQuery } from '../api/query.ts';
import { formatTime } from '../format.ts';
import { Action } from '../ui/Action.tsx';
import { Card, Loaded, Row, Rows } from '../ui/layout.tsx';
import { UserName } from '../ui/names.tsx';

export function Devices({ user }: { user: string }) {
  const query = useQuery('list_devices', { user });
  const name = <UserName user={user} />;
  return (
    <Card
      title="Devices"
      actions={
        <Action
          operation="sign_out"
          label="Sign out everywhere"
          tone="danger"
          title={<>Sign out {name} everywhere</>}
          text="All sessions end, all devices are removed, and all tokens issued so far are revoked. The user can log in again."
          run={() => call('sign_out', { user })}
          done="The user is signed out."
        />
      }
    >
      <Loaded query={query}>
        {({ devices }) => (
          <Rows items={devices} empty="No device is registered.">
            {({ name: device, provider, seen_ms }) => (
              <Row
                key={device}
                title={<bdi>{device}</bdi>}
                detail={
                  <>
                    {provider ? <bdi>Push via {provider}</bdi> : 'No push'} · registered {formatTime(seen_ms)}
                  </>
                }
                actions={
                  <Action
                    operation="remove_device"
                    label="Remove"
                    tone="danger"
                    title={
                      <>
                        Remove the device <bdi>{device}</bdi> of {name}
                      </>
                    }
                    text="It gets no push notifications until it registers again. Its session does not end."
                    run={() => call('remove_device', { user, device })}
                    done="The device is removed."
                  />
                }
              />
            )}
          </Rows>
        )}
      </Loaded>
    </Card>
  );
}
