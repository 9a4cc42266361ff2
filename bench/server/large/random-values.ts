// Loads and checks values of random text, which the tables cannot compress, and sends HTTP requests at a fixed rate.
import { randomBytes } from 'node:crypto';
import http from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import type { CairnNode } from '../../runner/cairn-node.ts';

const MIB = 1 << 20;
const LOAD_CONNECTIONS = 8;
const PACED_CONNECTIONS = 64;
const CHECKED_KEYS = 100;
const TIMEOUT_MS = 60 * 60_000;
const REQUEST_TIMEOUT_MS = 60_000;
const POLL_MS = 500;
const PACE_MS = 10;

export interface Written {
  readonly key: string;
  /** The argument of `valueOf`. */
  readonly id: number;
}

const TEXT = Buffer.from(randomBytes(3 * MIB).toString('base64'));

/** Counts the reasons. Reasons that differ only in the numbers of their message count together. */
export function tally(reasons: readonly string[]): string {
  const counts = new Map<string, number>();
  for (const reason of reasons) {
    const kind = reason.replace(/(?<!^\d*)\d+/g, 'N');
    counts.set(kind, (counts.get(kind) ?? 0) + 1);
  }
  return [...counts].map(([kind, count]) => `${count} times ${kind}`).join(', ') || 'none';
}

export function keyOf(id: number): string {
  return `value:${String(id).padStart(9, '0')}`;
}

export function valueOf(id: number, bytes: number): Buffer {
  const start = (id * 7919) % (TEXT.length - bytes);
  return TEXT.subarray(start, start + bytes);
}

/** Resolves with null, or with the reason why the write has failed. */
export function put(node: CairnNode, agent: http.Agent, key: string, value: Buffer): Promise<string | null> {
  return call(node, agent, key, Buffer.concat([Buffer.from('{"value":"'), value, Buffer.from('"}')]));
}

/** Sends a PUT, or without a body a GET. Resolves with null, or with the reason why the request has failed. */
export function call({ httpUrl }: CairnNode, agent: http.Agent, key: string, body?: Buffer): Promise<string | null> {
  return new Promise((resolve) => {
    const headers = { 'content-type': 'application/json' };
    const options = { method: body === undefined ? 'GET' : 'PUT', agent, headers, timeout: REQUEST_TIMEOUT_MS };
    const request = http.request(`${httpUrl}/api/v1/kv/${key}`, options, (response) => {
      const { statusCode = 0 } = response;
      let text = '';
      response.setEncoding('utf8').on('data', (chunk: string) => (text += chunk));
      response.on('close', () => resolve(statusCode < 300 && response.complete ? null : `${statusCode} ${text}`));
    });
    request.on('timeout', () => request.destroy(new Error('no response')));
    request.on('error', ({ message }) => resolve(message));
    request.end(body);
  });
}

/** Writes the keys in their order, so that compactions only move tables. Resolves with the reasons of retries. */
export async function load(node: CairnNode, keyCount: number, valueBytes: number): Promise<readonly string[]> {
  const retries: string[] = [];
  const agent = new http.Agent({ keepAlive: true });
  const deadline = performance.now() + TIMEOUT_MS;
  let next = 0;
  const loadSome = async (): Promise<void> => {
    for (let id = next++; id < keyCount; id = next++) {
      // The node rejects writes while its flushes are behind.
      for (;;) {
        const failure = await put(node, agent, keyOf(id), valueOf(id, valueBytes));
        if (failure === null) break;
        retries.push(failure);
        if (performance.now() > deadline) throw new Error(`expected the load to end within ${TIMEOUT_MS / 1000} s`);
        await sleep(POLL_MS);
      }
    }
  };
  await Promise.all(Array.from({ length: LOAD_CONNECTIONS }, loadSome));
  agent.destroy();
  return retries;
}

/** Makes calls at a fixed rate, and retries nothing. A response time counts from when the call was due. */
export class PacedCalls {
  readonly failures: string[] = [];
  readonly #agent = new http.Agent({ keepAlive: true, maxSockets: PACED_CONNECTIONS, scheduling: 'fifo' });
  readonly #calls: Promise<number>[] = [];
  readonly #timer: NodeJS.Timeout;

  /** `send` resolves with null, or with the reason why call number `id` has failed. */
  constructor(perSecond: number, send: (id: number, agent: http.Agent) => Promise<string | null>) {
    const startedMs = performance.now();
    const timed = async (id: number, dueMs: number): Promise<number> => {
      const failure = await send(id, this.#agent);
      if (failure !== null) this.failures.push(failure);
      return performance.now() - dueMs;
    };
    this.#timer = setInterval(() => {
      for (;;) {
        const id = this.#calls.length;
        const dueMs = startedMs + (id * 1000) / perSecond;
        if (dueMs > performance.now()) return;
        this.#calls.push(timed(id, dueMs));
      }
    }, PACE_MS).unref();
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  /** Waits for all responses. Resolves with their times in ascending order. */
  async times(): Promise<readonly number[]> {
    const times = await Promise.all(this.#calls);
    this.#agent.destroy();
    return times.sort((a, b) => a - b);
  }
}

/** Checks a sample that includes the first and the last key. Stale reads come from the node's own replica. */
export async function checkValues({ httpUrl }: CairnNode, all: readonly Written[], valueBytes: number): Promise<void> {
  for (let i = 0; i <= CHECKED_KEYS && all.length > 0; i++) {
    const { key, id } = all[Math.floor((i * (all.length - 1)) / CHECKED_KEYS)]!;
    const response = await fetch(`${httpUrl}/api/v1/kv/${key}?consistency=stale`);
    if (!response.ok) throw new Error(`the node cannot read ${key}: ${response.status} ${await response.text()}`);
    const { value } = (await response.json()) as { readonly value?: string };
    if (value !== valueOf(id, valueBytes).toString()) throw new Error(`the node has a wrong value for ${key}`);
  }
}
