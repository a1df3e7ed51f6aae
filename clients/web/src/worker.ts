// The Web Worker entry point, which runs connections and timers; see host.ts.
import { type Asked, here, serve } from './host.ts';

const handle = serve(here(), (answered) => (self as unknown as Worker).postMessage(answered));
self.onmessage = ({ data }: MessageEvent<Asked>) => handle(data);
