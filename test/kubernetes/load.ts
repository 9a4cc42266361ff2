// This program runs in a pod, and writes through the Service with the TypeScript client and with HTTP. Each write has
// its own key, and either puts 1 or increments the key from 0. A lost write therefore leaves no key, and an increment
// that applies twice leaves 2. The pod mounts only this file, so the file can import nothing from test/.

import { randomUUID } from 'node:crypto';
import { createServer, type IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { CairnClient } from 'cairn-kv';

const PREFIX = 'user:load:';
const WRITE_INTERVAL_MS = 100;
/** HTTP requests get the default deadline of the TypeScript client. */
const DEADLINE_MS = 15_000;
const ATTEMPT_TIMEOUT_MS = 6_000;

export interface Totals {
  requests: number;
  /** The TypeScript client does not report its repeats. */
  httpRepeats: number;
  /** The longest time between two acknowledgements. */
  longestPauseMs: number;
  readonly failures: string[];
}

export interface Report {
  /** The totals of each writer since the last report. */
  readonly writers: Record<string, Totals>;
  readonly wrongKeys: readonly string[];
}

const namespace = process.env['NAMESPACE']!;
const token = process.env['TOKEN']!;
const ca = process.env['CA']!;
const service = `cairn.${namespace}.svc`;
const client = new CairnClient({ endpoints: [`${service}:9090`], token, tls: { ca } });
const acknowledged: string[] = [];

type Write = (key: string, totals: Totals) => Promise<unknown>;

class Writer {
  #totals = emptyTotals();
  #onAcknowledged: (() => void) | null = null;

  async run(write: Write): Promise<never> {
    let acknowledgedMs = performance.now();
    for (;;) {
      const key = `${PREFIX}${randomUUID()}`;
      const totals = this.#totals;
      totals.requests++;
      try {
        await write(key, totals);
        acknowledged.push(key);
        totals.longestPauseMs = Math.max(totals.longestPauseMs, Math.round(performance.now() - acknowledgedMs));
        acknowledgedMs = performance.now();
        this.#onAcknowledged?.();
      } catch (error) {
        totals.failures.push(`${new Date().toISOString()} ${String(error)}`);
      }
      await sleep(WRITE_INTERVAL_MS);
    }
  }

  /** Waits for an acknowledgement, so that an outage counts in the phase that caused it. */
  async takeTotals(): Promise<Totals> {
    await new Promise<void>((resolve) => (this.#onAcknowledged = resolve));
    const totals = this.#totals;
    this.#totals = emptyTotals();
    return totals;
  }
}

function emptyTotals(): Totals {
  return { requests: 0, httpRepeats: 0, longestPauseMs: 0, failures: [] };
}

/** Repeats as the guide says: after a connection error, a 503 or a 504, and with the same Idempotency-Key. */
async function writeWithHttp(method: string, path: string, body: object, totals: Totals): Promise<void> {
  const idempotencyKey = randomUUID();
  const deadlineAtMs = performance.now() + DEADLINE_MS;
  for (;;) {
    const { status, detail } = await send(method, path, body, idempotencyKey);
    if (status === 200) return;
    const isRepeatable = status === 'connection error' || status === 503 || status === 504;
    if (!isRepeatable || performance.now() > deadlineAtMs) throw new Error(`${status}: ${detail}`);
    totals.httpRepeats++;
    await sleep(WRITE_INTERVAL_MS);
  }
}

interface Attempt {
  readonly status: number | 'connection error';
  readonly detail: string;
}

async function send(method: string, path: string, body: object, idempotencyKey: string): Promise<Attempt> {
  const headers = { authorization: `Bearer ${token}`, 'idempotency-key': idempotencyKey };
  const options = { method, headers, ca, signal: AbortSignal.timeout(ATTEMPT_TIMEOUT_MS) };
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const url = `https://${service}:8080/api/v1/kv/${path}`;
      request(url, options, resolve).on('error', reject).end(JSON.stringify(body));
    });
    return { status: response.statusCode!, detail: await text(response) };
  } catch (error) {
    return { status: 'connection error', detail: String(error) };
  }
}

/** Reads all keys through one pod. A pod of a second cluster would lack the keys, and would reject the token. */
async function findWrongKeys(address: string): Promise<string[]> {
  const tls = { ca, serverName: service };
  const reader = new CairnClient({ endpoints: [`${address}:9090`], token, tls, routing: false, deadlineMs: 60_000 });
  const missing = new Set(acknowledged);
  const wrong: string[] = [];
  try {
    for await (const { key, value } of reader.range<number>({ prefix: PREFIX })) {
      missing.delete(key);
      if (value !== 1) wrong.push(`${key} is ${value} at ${address}`);
    }
  } finally {
    await reader.close();
  }
  return [...wrong, ...[...missing].map((key) => `${key} is missing at ${address}`)];
}

async function report(addresses: readonly string[]): Promise<Report> {
  const wrongKeys = (await Promise.all(addresses.map(findWrongKeys))).flat();
  const totals: Record<string, Totals> = {};
  for (const [name, writer] of writers) totals[name] = await writer.takeTotals();
  return { writers: totals, wrongKeys };
}

const WRITES: Record<string, Write> = {
  'client put': (key) => client.put(key, 1),
  'client increment': (key) => client.txn({ success: [{ increment: key }] }),
  'HTTP put': (key, totals) => writeWithHttp('PUT', key, { value: 1 }, totals),
  'HTTP increment': (key, totals) => writeWithHttp('POST', 'txn', { success: [{ op: 'increment', key }] }, totals),
};
const writers = new Map(Object.keys(WRITES).map((name) => [name, new Writer()]));
for (const [name, writer] of writers) void writer.run(WRITES[name]!);

// GET /ADDRESS,ADDRESS responds with a report, for which the pods at these addresses are read.
createServer(({ url }, response) => {
  report(url!.slice(1).split(',')).then(
    (result) => response.end(JSON.stringify(result)),
    (error: unknown) => response.end(JSON.stringify({ writers: {}, wrongKeys: [`unreadable: ${String(error)}`] })),
  );
}).listen(Number(process.env['REPORT_PORT']), '127.0.0.1', () => process.stdout.write('writing\n'));
