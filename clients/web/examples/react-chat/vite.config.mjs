// A stand-in for your back end, for development only: it signs a token for any name.
import { createHmac } from 'node:crypto';
import { readFileSync } from 'node:fs';

// Read for each request, because `throng up` keeps the file current.
const cluster = () => JSON.parse(readFileSync(process.env.CLUSTER_JSON ?? '../throng-data/cluster.json', 'utf8'));
const encode = (value) => Buffer.from(JSON.stringify(value)).toString('base64url');

function backEnd({ middlewares }) {
  middlewares.use('/chat/edges', (_, response) => {
    const { edges, web_sockets, certificate_hashes } = cluster();
    response.end(JSON.stringify({ edges, webSockets: web_sockets, certificateHashes: certificate_hashes }));
  });
  middlewares.use('/chat/token', (request, response) => {
    const { app_id, app_key_id, app_secret } = cluster();
    const sub = new URL(request.url, 'http://localhost').searchParams.get('user');
    const iat = Math.floor(Date.now() / 1000);
    const signed = `${encode({ alg: 'HS256', kid: app_key_id })}.${encode({ app: app_id, sub, iat, exp: iat + 3600 })}`;
    response.end(`${signed}.${createHmac('sha256', app_secret).update(signed).digest('base64url')}`);
  });
}

export default { plugins: [{ name: 'throng-back-end', configureServer: backEnd, configurePreviewServer: backEnd }] };
