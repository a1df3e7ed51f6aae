// One report, with the decisions that staff can take on it.
import { call } from '../api/call.ts';
import { useQuery } from '../api/query.ts';
import type { Report } from '../api/types.ts';
import { formatEnd, formatTime, humanize, isDirectChat, isErased } from '../format.ts';
import { href, navigate } from '../route.ts';
import { Ban, LiftSuspension, MuteOrUnmute, Suspend, Unban } from '../sanctions.tsx';
import { Action } from '../ui/Action.tsx';
import { ReasonField, reasonOf } from '../ui/fields.tsx';
import { Badge, Card, Loaded, Row, Rows, Screen } from '../ui/layout.tsx';
import { ChannelName, GroupLink, UserAvatar, UserLink, UserName } from '../ui/names.tsx';
import { Conversation } from './Conversation.tsx';
import { Evidence, type MessageTarget } from './Evidence.tsx';

interface Props {
  target: MessageTarget;
  /** The address of the queue, with its filters. */
  queue: string;
}

export function ReportDetail({ target, queue }: Props) {
  const query = useQuery('get_report', target);
  const report = query.data;
  return (
    <Screen
      title="Report"
      back={['Reports', queue]}
      detail={
        <>
          <ChannelName {...target} /> {report && `· first reported ${formatTime(report.reported_ms)}`}
        </>
      }
      actions={report && <Decisions report={report} target={target} queue={queue} />}
    >
      <Loaded query={query} missing="This report is closed.">
        {(report) => (
          <div className="columns">
            <div>
              <Evidence target={target} evidence={report.evidence} />
              <Conversation target={target} />
            </div>
            <div>
              <Card title="Sender">
                {report.sender && !isErased(report.sender) ? (
                  <Sender group={report.group} user={report.sender} />
                ) : (
                  <p className="content">
                    <UserLink user={report.sender} />
                  </p>
                )}
              </Card>
              <Card title="Reporters">
                <Rows items={report.reporters} empty="None.">
                  {({ user, reason }) => <Row key={user} title={<UserLink user={user} />} actions={<Badge tone="warning">{humanize(reason)}</Badge>} />}
                </Rows>
              </Card>
            </div>
          </div>
        )}
      </Loaded>
    </Screen>
  );
}

function Decisions({ report, target, queue }: Props & { report: Report }) {
  const subject = (
    <>
      {report.sender ? <UserName user={report.sender} /> : 'the app'} in {isDirectChat(target.group) ? 'a direct chat' : <ChannelName {...target} />}
    </>
  );
  const decide = (operation: 'close_report' | 'delete_message') => async (form: FormData) => {
    const address = location.hash;
    await call(operation, { ...target, ...reasonOf(form) });
    if (location.hash === address) navigate(queue);
  };
  return (
    <>
      <Action
        operation="close_report"
        label="Dismiss"
        title={<>Dismiss the report about {subject}</>}
        text="The message is left as it is. The report and its evidence are removed for good."
        run={decide('close_report')}
        done="The report is dismissed."
      >
        <ReasonField />
      </Action>
      <Action
        operation="delete_message"
        label="Delete message"
        tone="danger"
        title={<>Delete the message of {subject}</>}
        text="The message is deleted for everyone. The report and its evidence are removed for good, so act on the sender first."
        run={decide('delete_message')}
        done="The message is deleted."
      >
        <ReasonField />
      </Action>
    </>
  );
}

function Sender({ group, user }: { group: string; user: string }) {
  // Direct chats have neither mutes nor bans.
  const isGroup = !isDirectChat(group);
  const suspended = useQuery('get_suspension', { user });
  const membership = useQuery('get_member', isGroup ? { group, user } : null);
  const banned = useQuery('get_ban', isGroup ? { group, user } : null);
  const [suspension, member, ban] = [suspended.data, membership.data, banned.data];
  // The buttons appear together, because a late one would move the others from under the pointer.
  const isLoaded = (isGroup ? [suspended, membership, banned] : [suspended]).every(({ data, error }) => data || error);
  return (
    <div className="content">
      <p className="title">
        <UserAvatar user={user} /> <UserLink user={user} />
      </p>
      {suspension && <Badge tone="danger">Suspended {formatEnd(suspension.until_ms)}</Badge>}
      {ban && <Badge tone="danger">Banned {formatEnd(ban.until_ms)}</Badge>}
      {member?.muted_until_ms && <Badge tone="warning">Muted {formatEnd(member.muted_until_ms)}</Badge>}
      <p className="detail">
        {(member || membership.error?.status === 404) && (
          <>
            {member ? 'Member of' : 'No longer in'} <GroupLink group={group} /> ·{' '}
          </>
        )}
        <a href={href(['reports'], { sender: user })}>All open reports</a>
      </p>
      {isLoaded && (
        <div className="actions">
          {member && <MuteOrUnmute group={group} member={member} />}
          {isGroup && (ban ? <Unban group={group} user={user} /> : <Ban group={group} user={user} />)}
          {suspension ? <LiftSuspension user={user} /> : <Suspend user={user} />}
        </div>
      )}
    </div>
  );
}
