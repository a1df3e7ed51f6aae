// A replay observer in Node: `throng replay … --observer 'node clients/web/scripts/program.mjs observer'=2`.
import { createHash } from 'node:crypto';
import { Client } from '../../src/node.ts';

const { THRONG_PAGE = '', THRONG_TOKEN = '', THRONG_GROUP = '', THRONG_CHANNELS = '[]' } = process.env;
const print = (line: object): void => console.log(JSON.stringify(line));

/** The page of `throng up` knows the WebSocket addresses, which the environment lacks. */
async function addresses(): Promise<{ webSockets: string[] }> {
  const { origin, hash } = new URL(THRONG_PAGE);
  const { webSockets } = await (await fetch(`${origin}/connect`, { headers: { authorization: `Bearer ${hash.slice(1)}` } })).json();
  return { webSockets };
}

const client = new Client({ addresses, token: () => THRONG_TOKEN, device: 'observer' });

async function observe(ch: string): Promise<void> {
  const events = await client.subscribe(THRONG_GROUP, ch);
  print({ ch, from_seq: events.start.seq });
  for await (const event of events) {
    if (event.type !== 'entry') throw new Error(`${ch}: ${JSON.stringify(event)}`);
    const { seq, id, sender, body } = event.entry;
    print({ ch, seq, client_id_str: String(id), sender, hash: createHash('sha256').update(body).digest('hex') });
  }
}

process.stdin.on('end', () => client.close()).resume();
await Promise.all((JSON.parse(THRONG_CHANNELS) as string[]).map(observe));
