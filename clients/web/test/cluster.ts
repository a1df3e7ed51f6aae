// The cluster of `throng up` that tests run against. LINK is the link that it prints, CLUSTER its data directory.
import { readFileSync } from 'node:fs';
import { Agent, request } from 'node:https';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';

export const link = process.env['LINK'] ?? '';

/** `cluster.json`, which changes when a node restarts. */
export const clusterFile = () => JSON.parse(readFileSync(join(process.env['CLUSTER'] ?? '', 'cluster.json'), 'utf8'));

let agent: Agent | undefined;

/** Calls the Server API, at a path below `/v1/groups/`, by default with the cluster's API key. */
export function api<T = unknown>(method: string, path: string, body?: object, key?: string): Promise<T> {
  const cluster = clusterFile();
  agent ??= new Agent({ ca: readFileSync(cluster.ca_cert), keepAlive: true, maxSockets: 32, timeout: 5_000 });
  const options = { method, agent, headers: { authorization: `Bearer ${key ?? cluster.api_key}` } };
  return new Promise((resolve, reject) => {
    const call = request(`${cluster.server_api}/v1/groups/${path}`, options, (response) => {
      json(response).then((answer) => (Number(response.statusCode) < 300 ? resolve(answer as T) : reject(new Error(JSON.stringify(answer)))), reject);
    });
    call.on('error', reject).end(body && JSON.stringify(body));
  });
}
