// The copy of a message that its report keeps.
import { useState } from 'react';
import { call } from '../api/call.ts';
import { asApiError } from '../api/errors.ts';
import { useQuery } from '../api/query.ts';
import type { Attachment, Report } from '../api/types.ts';
import { formatSize, formatTime } from '../format.ts';
import { Card, Loaded, Row } from '../ui/layout.tsx';
import { showToast } from '../ui/Toast.tsx';

export type MessageTarget = { group: string; channel: string; message: string };

export function Evidence({ target, evidence }: { target: MessageTarget; evidence: Report['evidence'] }) {
  if (!evidence) {
    return (
      <Card title="Evidence">
        <p className="empty">This report has no copy of the message. The copy has expired, was erased, or was never kept.</p>
      </Card>
    );
  }
  const { versions, attachments, content_type } = evidence;
  return (
    <Card title="Evidence">
      <ol className="evidence">
        {versions.map(({ text, reported_ms, truncated }, index) => (
          // biome-ignore lint/suspicious/noArrayIndexKey: versions have no id, and their rows no state.
          <li key={index} className="content">
            <p className="detail">
              {versions.length > 1 ? `Version ${index + 1}, as` : 'As'} reported {formatTime(reported_ms)}
              {truncated && ' · only the start was kept'}
              {content_type && ' · '}
              <bdi>{content_type}</bdi>
            </p>
            <blockquote className="body" dir="auto">
              {text || <em>{text === '' ? 'No text' : 'A binary body'}</em>}
            </blockquote>
          </li>
        ))}
      </ol>
      {attachments.length > 0 && <Files target={target} attachments={attachments} />}
    </Card>
  );
}

function Files({ target, attachments }: { target: MessageTarget; attachments: Attachment[] }) {
  const query = useQuery('get_report_file_urls', target);

  /** Requests a new URL, because the first may have expired while the report was open. */
  async function open(id: string): Promise<void> {
    try {
      const file = (await call('get_report_file_urls', target)).files.find((file) => file.id === id);
      if (file) window.open(file.url, '_blank', 'noreferrer');
      else showToast('This file is no longer kept.');
    } catch (error) {
      showToast(asApiError(error).message);
    }
  }

  return (
    <Loaded query={query}>
      {({ files }) => (
        <ul>
          {attachments.map((file) => (
            <Row
              key={file.id}
              title={<bdi>{file.name}</bdi>}
              detail={
                <>
                  <bdi>{file.media_type}</bdi> · {formatSize(file.size)}
                </>
              }
              actions={
                <button type="button" onClick={() => open(file.id)}>
                  Open
                </button>
              }
            >
              <Preview file={file} firstUrl={files.find(({ id }) => id === file.id)?.url} />
            </Row>
          ))}
        </ul>
      )}
    </Loaded>
  );
}

function Preview({ file, firstUrl }: { file: Attachment; firstUrl: string | undefined }) {
  // Every refresh signs a new URL, which would download the file again.
  const [url, setUrl] = useState(firstUrl);
  const props = { className: 'preview', src: url, onError: () => setUrl(undefined) };
  if (!url) return null;
  if (/^image\/(png|jpeg|gif|webp|avif)$/.test(file.media_type)) return <img {...props} alt="Reported attachment" />;
  if (file.media_type.startsWith('video/')) return <video {...props} controls preload="metadata" />;
  if (file.media_type.startsWith('audio/')) return <audio {...props} controls preload="metadata" />;
  return null;
}
