// The Web Worker entry point, which runs connections and timers; see host.ts. The client ends them by terminating the worker.
import { type Carrier, connect } from './carriers.ts';
import type { Answered, Asked } from './host.ts';

const carriers = new Map<number, Carrier>();
const post = (answered: Answered): void => (self as unknown as Worker).postMessage(answered);

function open({ id, addresses, first }: Asked & { do: 'connect' }): void {
  const closed = (code: number, reason: string): void => {
    carriers.delete(id);
    post({ is: 'closed', id, code, reason });
  };
  const frame = (frame: Uint8Array): void => post({ is: 'frame', id, frame: frame.slice() });
  connect(addresses, first, { frame, progress: () => post({ is: 'progress', id }), closed }, new AbortController()).then(
    (carrier) => {
      carriers.set(id, carrier);
      post({ is: 'open', id, kind: carrier.kind });
    },
    (error: Error) => post({ is: 'failed', id, reason: error.message }),
  );
}

self.onmessage = ({ data }: MessageEvent<Asked>) => {
  const { id } = data;
  if (data.do === 'timer') setTimeout(() => post({ is: 'timer', id }), data.ms);
  else if (data.do === 'connect') open(data);
  else if (data.do === 'send') carriers.get(id)?.send(data.frame);
  else if (data.do === 'close') carriers.get(id)?.close(data.code, data.reason);
};
