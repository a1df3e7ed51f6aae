// The channels of a group, with archiving and slow mode.
import { call } from '../api/call.ts';
import { useQuery } from '../api/query.ts';
import type { Channel } from '../api/types.ts';
import { formatDuration } from '../format.ts';
import { Action } from '../ui/Action.tsx';
import { DurationField, secondsOf } from '../ui/fields.tsx';
import { Badge, Card, Row } from '../ui/layout.tsx';
import { ChannelName } from '../ui/names.tsx';
import { PagedList } from '../ui/PagedList.tsx';

const SLOW_MODE_SECONDS = [0, 5, 10, 30, 60, 300, 900, 3_600];

export function Channels({ group }: { group: string }) {
  return (
    <Card>
      <PagedList operation="list_channels" params={{ group }} items={(page) => page.channels} empty="This group has no channels.">
        {(channel) => <ChannelRow key={channel.channel} group={group} {...channel} />}
      </PagedList>
    </Card>
  );
}

function ChannelRow({ group, channel, archived, private: isPrivate }: Channel & { group: string }) {
  const target = { group, channel };
  const limits = useQuery('get_channel_rate_limits', target);
  const slowMode = limits.data?.slow_mode;
  const seconds = slowMode && !slowMode.count_only ? slowMode.seconds : 0;
  const isDefault = slowMode?.source === 'default';
  const summary = seconds ? `Slow mode: one message per ${formatDuration(seconds)}${isDefault ? ' (the app’s default)' : ''}` : 'Slow mode is off';
  const name = <ChannelName {...target} />;
  const toggle = archived ? 'reopen_channel' : 'archive_channel';
  const verb = archived ? 'Reopen' : 'Archive';
  return (
    <Row
      title={
        <>
          <bdi className="name">{channel}</bdi>
          {isPrivate && <Badge>Private</Badge>}
          {archived && <Badge tone="warning">Archived</Badge>}
        </>
      }
      detail={limits.error?.message ?? (limits.data ? summary : 'Loading…')}
      actions={
        <>
          <Action
            operation="update_channel_rate_limits"
            label="Slow mode"
            submit="Save"
            title={<>Slow mode in {name}</>}
            text="Each member must wait this long between messages, except those who manage the group. If the app has a default, it applies when this is off."
            run={(form) => call('update_channel_rate_limits', target, { slow_mode: { seconds: secondsOf(form, 'seconds') ?? 0 } })}
            done="Slow mode is saved."
          >
            <DurationField
              name="seconds"
              label="Interval"
              choices={[...new Set([...SLOW_MODE_SECONDS, seconds])]}
              selected={isDefault ? 0 : seconds}
              zero="Off"
            />
          </Action>
          <Action
            key={toggle}
            operation={toggle}
            label={verb}
            tone={archived ? undefined : 'danger'}
            title={
              <>
                {verb} {name}
              </>
            }
            text={archived ? 'Members can write in the channel again.' : 'Members can still read the channel, but cannot write in it.'}
            run={() => call(toggle, target)}
            done={archived ? 'The channel is reopened.' : 'The channel is archived.'}
          />
        </>
      }
    />
  );
}
