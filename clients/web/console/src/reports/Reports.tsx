// The queue of open reports.

import { refresh } from '../api/query.ts';
import type { Report } from '../api/types.ts';
import { count, formatTime, humanize } from '../format.ts';
import { href, type Route, setQuery } from '../route.ts';
import { SearchField, useDebounced } from '../ui/fields.tsx';
import { Badge, Card, Row, Screen } from '../ui/layout.tsx';
import { ChannelName, UserAvatar, UserLink } from '../ui/names.tsx';
import { PagedList } from '../ui/PagedList.tsx';
import { ReportDetail } from './ReportDetail.tsx';

const REASONS = ['spam', 'harassment', 'sexual', 'violence', 'illegal', 'other'];

export function Reports({ path: [group, channel, message], query }: Route) {
  if (!group || !channel || !message) return <Queue filters={query} />;
  return <ReportDetail key={href([group, channel, message])} target={{ group, channel, message }} queue={href(['reports'], query)} />;
}

function Queue({ filters }: { filters: Route['query'] }) {
  const { reason = '', sender = '' } = filters;
  const params = { reasons: reason, sender: useDebounced(sender.trim()) };
  return (
    <Screen
      title="Reports"
      detail="Open reports from all groups and direct chats, oldest first."
      actions={
        <button type="button" onClick={refresh}>
          Refresh
        </button>
      }
    >
      <div className="toolbar">
        <SearchField name="sender" label="Sender’s user name" value={sender} onChange={(sender) => setQuery({ sender })} />
        <select aria-label="Reason" value={reason} onChange={(event) => setQuery({ reason: event.currentTarget.value })}>
          <option value="">All reasons</option>
          {REASONS.map((reason) => (
            <option key={reason} value={reason}>
              {humanize(reason)}
            </option>
          ))}
        </select>
      </div>
      <Card>
        <PagedList operation="list_reports" params={params} items={(page) => page.reports} empty={reason || sender ? 'No report matches.' : 'No open reports.'}>
          {(report) => {
            const link = href(['reports', report.group, report.channel, report.place], filters);
            return <QueueRow key={link} report={report} link={link} />;
          }}
        </PagedList>
      </Card>
    </Screen>
  );
}

function QueueRow({ report, link }: { report: Report; link: string }) {
  const { sender, reporters, evidence } = report;
  const files = evidence?.attachments.length ?? 0;
  const text = evidence?.versions[0]?.text;
  return (
    <Row
      icon={<UserAvatar user={sender} />}
      title={
        <>
          <UserLink user={sender} />
          {[...new Set(reporters.map(({ reason }) => reason))].map((reason) => (
            <Badge key={reason} tone="warning">
              {humanize(reason)}
            </Badge>
          ))}
          {files > 0 && <Badge>{count(files, 'file')}</Badge>}
        </>
      }
      detail={
        <>
          <ChannelName {...report} /> · {count(reporters.length, 'reporter')} · {formatTime(report.reported_ms)}
        </>
      }
      actions={
        <a className="button" href={link}>
          Review
        </a>
      }
    >
      {text && (
        <p className="body excerpt" dir="auto">
          {text.slice(0, 500)}
        </p>
      )}
    </Row>
  );
}
