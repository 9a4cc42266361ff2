// What the tests of sinks share: an HTTP receiver, sinks that end with the test, and a private CA.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import http, { type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo, Server, Socket } from 'node:net';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { inspect, promisify } from 'node:util';
import { makeAuthority, makeNodeCertificate } from '../../../src/cli/commands/admin/make-certificate.ts';
import { NodeClock } from '../../../src/platform/node-clock.ts';
import { NodeSinks } from '../../../src/platform/sinks/node-sinks.ts';
import type { Timer } from '../../../src/ports/clock.ts';
import { SinkError, type MessageSink, type NatsSpec, type WebhookSpec } from '../../../src/ports/sink.ts';
import { afterwards, temporaryDirectory } from '../../integration/data-directory.ts';

/** Its timers fire only when the test moves it. */
export class SinkClock extends NodeClock {
  #passedMs = 0;
  readonly #timers = new Set<{ readonly dueMs: number; readonly callback: () => void }>();

  override wallMs(): number {
    return super.wallMs() + this.#passedMs;
  }

  override monotonicMs(): number {
    return this.#passedMs;
  }

  override setTimer(delayMs: number, callback: () => void): Timer {
    const timer = { dueMs: this.#passedMs + delayMs, callback };
    this.#timers.add(timer);
    return { cancel: () => void this.#timers.delete(timer) };
  }

  get timersLeftMs(): number[] {
    return Array.from(this.#timers, ({ dueMs }) => dueMs - this.#passedMs);
  }

  advance(byMs: number): void {
    this.#passedMs += byMs;
    for (const timer of this.#timers) if (timer.dueMs <= this.#passedMs && this.#timers.delete(timer)) timer.callback();
  }
}

export interface Listening {
  readonly port: number;
  /** All connections so far. */
  readonly sockets: readonly Socket[];
}

/** Listens on loopback until the test ends. */
export async function listen(t: TestContext, server: Server): Promise<Listening> {
  const sockets: Socket[] = [];
  server.on('connection', (socket) => sockets.push(socket.on('error', () => {})));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  afterwards(t, () => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return { port: (server.address() as AddressInfo).port, sockets };
}

export interface Received {
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

export interface Receiver extends Listening {
  readonly url: string;
  /** The requests whose bodies were whole. */
  readonly received: readonly Received[];
}

/** `answer` is called when the body has been read. */
export async function startReceiver(
  t: TestContext,
  answer: (response: ServerResponse, request: IncomingMessage, count: number) => void = (response) => response.end(),
): Promise<Receiver> {
  const received: Received[] = [];
  const server = http.createServer({ keepAliveTimeout: 0 }, (request, response) => {
    const chunks: Buffer[] = [];
    request.on('data', (chunk: Buffer) => chunks.push(chunk));
    request.on('end', () => {
      const headers = request.headers as Record<string, string>;
      received.push({ url: request.url!, headers, body: Buffer.concat(chunks).toString() });
      answer(response, request, received.length);
    });
  });
  const listening = await listen(t, server);
  return { ...listening, url: `http://127.0.0.1:${listening.port}`, received };
}

/** Unless `allow` says otherwise, the host of the sink is allowed. */
export function openSink(
  t: TestContext,
  spec: WebhookSpec | NatsSpec,
  { clock = new SinkClock(), allow = [originOf(spec)] } = {},
): MessageSink {
  const sink = new NodeSinks({ allow, dataDir: '', clock }).open(spec);
  afterwards(t, () => sink.close());
  return sink;
}

function originOf({ url }: WebhookSpec | NatsSpec): string {
  const { protocol, host } = new URL(url);
  return `${protocol}//${host}`;
}

/** The tests put this word into all that must not be shown. A log would have the whole error. */
export const UNSHOWN = 'unshown';

/** Resolves with the error of an attempt that must fail. */
export async function failureOf(attempt: Promise<unknown>): Promise<SinkError> {
  const error: unknown = await attempt.catch((caught: unknown) => caught);
  assert.ok(error instanceof SinkError, `expected a SinkError, found ${inspect(error)}`);
  assert.ok(!inspect(error, { depth: 9 }).includes(UNSHOWN), inspect(error));
  return error;
}

export interface PrivateCertificate {
  readonly key: string;
  readonly cert: string;
  readonly authorityFile: string;
}

/** Makes an authority, and a certificate of it for the address 127.0.0.1 alone. */
export async function privateCertificate(t: TestContext): Promise<PrivateCertificate> {
  const authority = await makeAuthority(1);
  const authorityFile = join(temporaryDirectory(t), 'ca.pem');
  writeFileSync(authorityFile, authority.cert);
  return { ...(await makeNodeCertificate(authority, 'sink', ['127.0.0.1'], 1)), authorityFile };
}

/**
 * Sends `{}` to each sink from a process that trusts the authority: Node reads NODE_EXTRA_CA_CERTS only at its start.
 * Resolves with "sent" or the error of each, when that process has ended by itself.
 */
export function sendTrusting(
  { authorityFile }: PrivateCertificate,
  specs: readonly (WebhookSpec | NatsSpec)[],
): Promise<string[]> {
  return sendFromProcess(specs, { NODE_EXTRA_CA_CERTS: authorityFile });
}

/** Does the same in a process with these variables, which runs `prologue` first. */
export async function sendFromProcess(
  specs: readonly (WebhookSpec | NatsSpec)[],
  variables: NodeJS.ProcessEnv,
  prologue = '',
): Promise<string[]> {
  const moduleOf = (file: string): string =>
    JSON.stringify(new URL(`../../../src/platform/${file}.ts`, import.meta.url));
  const script = `
    import { NodeClock } from ${moduleOf('node-clock')};
    import { NodeSinks } from ${moduleOf('sinks/node-sinks')};
    ${prologue}
    const sinks = new NodeSinks({ allow: ${JSON.stringify(specs.map(originOf))}, dataDir: '', clock: new NodeClock() });
    for (const spec of ${JSON.stringify(specs)}) {
      const sink = sinks.open(spec);
      console.log(await sink.send(Buffer.from('{}')).then(() => 'sent', (error) => error.message));
      sink.close();
    }`;
  const env = { ...process.env, ...variables };
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', script], { env });
  return stdout.trimEnd().split('\n');
}
