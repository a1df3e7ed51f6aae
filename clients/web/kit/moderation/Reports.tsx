// The dialog to report a message, and the moderators' queue of a group's reports.
import type { Client, Entry, Evidence, Position, ReportedMessage, ReportListOptions, ReportReason } from '@throng/client';
import { useClient } from '@throng/client/react';
import { type ReactElement, useCallback, useEffect, useReducer, useRef, useState } from 'react';
import { Excerpt } from '../content/Excerpt.tsx';
import { Files } from '../content/Files.tsx';
import { Picture } from '../content/Picture.tsx';
import { isPicture } from '../content/pictures.ts';
import { RichText } from '../content/RichText.tsx';
import type { Source } from '../content/urls.ts';
import { deleteMessage } from '../conversation/actions.ts';
import { fullTimeOf, isName } from '../format.ts';
import { type Kit, useKit } from '../kit.ts';
import type { ConversationId } from '../options.ts';
import { ERASED_USER } from '../people/direct.ts';
import { memberChanges } from '../people/members.ts';
import { Name } from '../people/Name.tsx';
import type { Scope } from '../people/PersonCard.tsx';
import { withoutHidden } from '../state/unread.ts';
import type { TextKey } from '../strings.ts';
import { Choices, Field, FormDialog, Loading, Select } from '../ui/Form.tsx';
import { closeAfterLink, Panel } from '../ui/Panel.tsx';
import { useLoad } from '../ui/useLoad.ts';
import { useThrottled } from '../ui/useThrottled.ts';
import { BanDialog } from './Bans.tsx';

const REASONS: Record<ReportReason, TextKey> = {
  spam: 'Spam',
  harassment: 'Harassment',
  sexual: 'Sexual content',
  violence: 'Violence',
  illegal: 'Illegal content',
  other: 'Something else',
};
const SHOWN_MAX = 30;
/** The cluster does not announce reports, so an open queue polls. */
const REREAD_MS = 5_000;
const FILTER_EVERY_MS = 500;
const NO_MENTIONS = { users: [], all: false };

export function openReport(kit: Kit, conversation: ConversationId, position: Position): void {
  const report = async (reason: ReportReason): Promise<void> => {
    await kit.client.report(conversation.group, conversation.channel, position, reason);
    kit.showNotice(kit.t('The message is reported.'));
  };
  kit.openOverlay(
    <FormDialog title={kit.t('Report this message')} action={kit.t('Report')} submit={(fields) => report(fields('reason') as ReportReason)}>
      <Choices legend={kit.t('What is wrong with it?')} name="reason" options={kit.labels(REASONS)} />
    </FormDialog>,
  );
}

/** The oldest reports. One whose message is hidden or cannot be read has no `entry`, and can still be closed. */
async function readQueue(client: Client, group: string, filters: ReportListOptions): Promise<(ReportedMessage & { entry: Entry | undefined })[]> {
  const reports = await client.reports(group, { ...filters, limit: SHOWN_MAX });
  const read = async ({ channel, position }: ReportedMessage): Promise<[string, Entry[]]> => {
    const seqs = reports.filter((other) => other.channel === channel).map((other) => other.position.seq);
    const entries = client.messages(group, channel, position.epoch, seqs).then((all) => withoutHidden(client, { group, channel }, all));
    return [channel, await entries.catch(() => [])];
  };
  const byChannel = new Map(await Promise.all([...new Map(reports.map((report) => [report.channel, report])).values()].map(read)));
  return reports.map((report) => ({
    ...report,
    entry: byChannel.get(report.channel)?.find(({ seq }) => seq === report.position.seq),
  }));
}

/** Such as “Spam (3), Violence (1)”. */
const tallyOf = (kit: Kit, reasons: ReportReason[]): string =>
  [...new Set(reasons)].map((reason) => `${kit.t(REASONS[reason])} (${reasons.filter((other) => other === reason).length})`).join(', ');

/** The text is shown without Markdown, which could hide a part of it. */
function ReportedCopy({ evidence: { versions, contentType, attachments }, source }: { evidence: Evidence; source: Source }): ReactElement {
  const kit = useKit();
  return (
    <section>
      {versions.map(({ reportedAt, body, text, truncated }, index) => (
        // biome-ignore lint/suspicious/noArrayIndexKey: versions are only appended
        <div key={index}>
          <small>
            {kit.t('As reported, {time}', { time: fullTimeOf(kit, reportedAt) })}
            {truncated && kit.t(' (only its start)')}
          </small>
          {isPicture(contentType) ? (
            <Picture body={body} onOpen={kit.openOverlay} />
          ) : (
            <RichText text={text} isPlain mentions={NO_MENTIONS} onMention={() => {}} />
          )}
        </div>
      ))}
      {attachments.length > 0 && <Files attachments={attachments} source={source} onOpen={kit.openOverlay} />}
    </section>
  );
}

/** Reads the queue, and again after each wait and each change of the members. */
function useQueue(group: string, reason: string, sender: string) {
  const kit = useKit();
  const client = useClient();
  const [round, reload] = useReducer((count: number) => count + 1, 0);
  // biome-ignore lint/correctness/useExhaustiveDependencies: `round` signals another read
  const read = useCallback(
    () => readQueue(client, group, { reasons: reason ? [reason as ReportReason] : [], sender: isName(sender) ? sender : undefined }),
    [client, group, reason, sender, round],
  );
  const loaded = useLoad(read);
  // Each result starts the next wait, so that reads do not pile up in an outage.
  useEffect(() => {
    const timer = (loaded.data || loaded.error) && setTimeout(reload, REREAD_MS);
    return () => clearTimeout(timer);
  }, [loaded]);
  // A ban may delete messages.
  useEffect(() => memberChanges(kit).subscribe(reload), [kit]);
  return { ...loaded, reload };
}

export function ReportsPanel({ scope, onClose }: { scope: Scope; onClose: () => void }): ReactElement {
  const kit = useKit();
  const client = useClient();
  const { permissions } = scope;
  const { group } = scope.conversation;
  const [reason, setReason] = useState('');
  const [typed, setTyped] = useState('');
  const { data, error, reload } = useQueue(group, reason, useThrottled(typed.normalize().trim().replace(/^@/, ''), FILTER_EVERY_MS));
  const list = useRef<HTMLDivElement>(null);
  const action = (label: string, run: () => void): ReactElement => {
    const onClick = (): void => {
      // The button may go with its report.
      list.current?.focus();
      run();
    };
    return (
      <button type="button" className="button" onClick={onClick}>
        {label}
      </button>
    );
  };
  return (
    <Panel title={kit.t('Reports')} onClose={onClose}>
      <div className="panel-tools">
        <Select
          label={kit.t('Reason')}
          name="reason"
          options={{ '': kit.t('Any'), ...kit.labels(REASONS) }}
          onChange={(event) => setReason(event.currentTarget.value)}
        />
        {kit.options.showUserNames && (
          <Field label={kit.t("Sender's user name")} name="sender" value={typed} onChange={(event) => setTyped(event.currentTarget.value)} />
        )}
      </div>
      <div ref={list} className="results" tabIndex={-1} onClickCapture={closeAfterLink(kit, onClose)}>
        {data?.map(({ channel, position, reasons, sender, evidence, entry }) => {
          const conversation = { group, channel };
          const where = `#${client.list.get(group, channel)?.title || channel}`;
          const author = sender ?? (entry?.senderNumber ? entry.sender : '');
          const user = ![client.user, ERASED_USER].includes(author) && author;
          const isGone = entry?.hole === 'recalled' || entry?.hole === 'deleted';
          return (
            <article key={`${channel}\n${position.seq}`} className="report" aria-label={kit.t('Report in {name}', { name: where })}>
              {entry?.hole === 'none' ? (
                <Excerpt conversation={conversation} entry={entry} channelLabel={where} />
              ) : (
                <p>
                  {author && <Name user={author} />} <bdi>{where}</bdi>:{' '}
                  {isGone ? kit.t('This message was deleted.') : kit.t('This message is hidden or not available.')}
                </p>
              )}
              <p>{tallyOf(kit, reasons)}</p>
              {evidence && <ReportedCopy evidence={evidence} source={{ ...conversation, position, isEvidence: true }} />}
              <footer>
                {!isGone && action(kit.t('Delete'), () => deleteMessage(kit, conversation, position, 'delete', reload))}
                {user &&
                  permissions.includes('kick') &&
                  action(kit.t('Ban'), () => kit.openOverlay(<BanDialog group={group} user={user} permissions={permissions} />))}
                {action(kit.t('Dismiss'), () => client.closeReport(group, channel, position).then(reload, kit.showError))}
              </footer>
            </article>
          );
        })}
        {data && !error ? (
          <p className="empty" role="status">
            {data.length === 0 ? kit.t('No open reports found.') : data.length === SHOWN_MAX && kit.t('Newer reports appear as you close these.')}
          </p>
        ) : (
          <Loading error={error} />
        )}
      </div>
    </Panel>
  );
}
