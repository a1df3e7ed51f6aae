// A developer's project outside the checkout: the files of the manual, the examples, and the programs that run in it.
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { PATIENCE_MS } from './browser.ts';

/** Writes each code block of the manual whose first line is a comment with a file name. */
export function writeManualFiles(folder: string): void {
  mkdirSync(folder, { recursive: true });
  const manual = readFileSync('../../docs/clients/web.md', 'utf8');
  for (const [, code = '', name = ''] of manual.matchAll(/^```\w+\n((?:\/\/|<!--) (\w+(?:\.\w+)+)(?: -->)?\n[\s\S]*?)^```/gm)) {
    writeFileSync(join(folder, name), code);
  }
}

/** Runs a command to its end and returns its stdout. A failure has all of its output. */
export async function run(cwd: string, command: string, args: string[], env: Record<string, string> = {}): Promise<string> {
  try {
    return (await promisify(execFile)(command, args, { cwd, env: { ...process.env, ...env }, timeout: 4 * PATIENCE_MS })).stdout;
  } catch (error) {
    throw new Error(`${(error as Error).message}\n${(error as { stdout?: string }).stdout}`);
  }
}

/** TCP ports that are free now. */
export async function freePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, '127.0.0.1'));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const ports = servers.map((server) => (server.address() as AddressInfo).port);
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  return ports;
}

/** Text that arrives over time. */
export class Output {
  text = '';
  private readonly waiters = new Set<() => void>();

  add(more: string): void {
    this.text += more;
    for (const check of this.waiters) check();
  }

  /** Resolves once the text matches. */
  has(pattern: RegExp): Promise<void> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error(`no ${pattern} in:\n${this.text}`)), PATIENCE_MS);
      const check = (): void => {
        if (!pattern.test(this.text)) return;
        clearTimeout(timer);
        this.waiters.delete(check);
        resolve();
      };
      this.waiters.add(check);
      check();
    });
  }
}

/** A program that runs until it is stopped. */
export class Program extends Output {
  private readonly child: ChildProcess;
  private readonly exited: Promise<number | null>;

  constructor(cwd: string, command: string, args: string[], env: Record<string, string> = {}) {
    super();
    this.child = spawn(command, args, { cwd, env: { ...process.env, NO_COLOR: '1', ...env } });
    for (const stream of [this.child.stdout, this.child.stderr]) stream?.setEncoding('utf8').on('data', (text: string) => this.add(text));
    this.exited = once(this.child, 'exit').then(([code]) => code);
  }

  /** Sends a signal, and resolves with the exit code. */
  stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<number | null> {
    this.child.kill(signal);
    return this.exited;
  }
}
