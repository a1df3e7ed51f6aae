// The entry point in Node. It connects with `ws`, because Node's own WebSocket neither takes a CA nor reports why it failed.
import { existsSync, readFileSync } from 'node:fs';
import tls from 'node:tls';
import NodeWebSocket from 'ws';
import { OPEN_TIMEOUT_MS, platform, type Socket } from './transports.ts';

export * from './index.ts';

/** An edge that does not confirm a close keeps the process alive for this long. */
const CLOSE_TIMEOUT_MS = 1_000;

let defaultTrust: tls.SecureContext | undefined;

/** The system's CAs and Node's own. By default Node ignores the former. */
function defaultCas(): string[] {
  // On macOS and Windows, Node does not count this file among the system's CAs.
  const { SSL_CERT_FILE } = process.env;
  const fromFile = SSL_CERT_FILE && existsSync(SSL_CERT_FILE) ? [readFileSync(SSL_CERT_FILE, 'utf8')] : [];
  return [...(['bundled', 'extra', 'system'] as const).flatMap((type) => tls.getCACertificates(type)), ...fromFile];
}

function trust(ca: string | undefined): tls.SecureContext {
  if (ca === undefined) {
    defaultTrust ??= tls.createSecureContext({ ca: defaultCas() });
    return defaultTrust;
  }
  // Node would silently trust nothing.
  if (!ca.includes('-----BEGIN ')) throw new Error('`ca` must be the text of a PEM file, not its path');
  return tls.createSecureContext({ ca });
}

/** Describes an error, with its remedy. */
function explain({ message, code = '' }: NodeJS.ErrnoException): string {
  const remedy = /SELF_SIGNED|UNABLE_TO_(VERIFY|GET_ISSUER)/.test(code) ? '; the certificate is not trusted: pass its CA as `ca`' : '';
  // Node suggests `--use-system-ca`, which changes nothing here.
  const cause = message.replace(/;[^;]*--use-system-ca.*/, '');
  return `the connection failed to open: ${cause || code}${remedy}`;
}

platform.webSocket = (url, protocols, ca) => {
  const secure = /^ws:/i.test(url) ? {} : { secureContext: trust(ca) };
  const options = { ...secure, handshakeTimeout: OPEN_TIMEOUT_MS, closeTimeout: CLOSE_TIMEOUT_MS, perMessageDeflate: false };
  const socket = new NodeWebSocket(url, protocols, options) as unknown as Socket;
  socket.onerror = (event) => {
    socket.reason = explain((event as ErrorEvent).error);
  };
  return socket;
};
