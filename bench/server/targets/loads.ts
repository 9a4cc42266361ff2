// The load generators of `--targets`. All run in this process, so they need nothing but Node.js.
import autocannon from 'autocannon';
import { CairnClient } from '../../../src/client/index.ts';
import type { CairnNode } from '../../runner/cairn-node.ts';
import { CALLS_IN_FLIGHT } from '../../runner/call-cost.ts';
import { KEY_COUNT, userKeyOf } from '../../runner/data-set.ts';
import { requestsForAllKeys, sendLeanLoad } from '../../runner/lean-load.ts';

export const HTTP_CONNECTIONS = 64;
/** autocannon builds each request before it starts, which takes too long for all keys. */
const KEYS_PER_CONNECTION = 200;
/** The signal ends the load long before this. */
const MAX_SECONDS = 600;

export type Operation = 'write' | 'read';

export interface Workload {
  readonly operation: Operation;
  /** Each write stores one of these values. */
  readonly values: readonly object[];
}

/** Sends requests in a closed loop until `signal` aborts. Rejects if a request fails. */
export type Load = (
  node: CairnNode,
  workload: Workload,
  onResponse: (latencyMs: number) => void,
  signal: AbortSignal,
) => Promise<void>;

export function randomKey(): string {
  return userKeyOf(Math.floor(Math.random() * KEY_COUNT));
}

function randomValue(values: readonly object[]): object {
  return values[Math.floor(Math.random() * values.length)]!;
}

/** Fills the node's cache, which a warm-up of fixed length would not do on a slow machine. */
export async function readEveryKey(node: CairnNode): Promise<void> {
  const client = new CairnClient({ endpoints: [`127.0.0.1:${node.clientPort}`] });
  let next = 0;
  const readUntilEnd = async (): Promise<void> => {
    while (next < KEY_COUNT) await client.getRaw(userKeyOf(next++));
  };
  try {
    await Promise.all(Array.from({ length: CALLS_IN_FLIGHT }, readUntilEnd));
  } finally {
    await client.close();
  }
}

export const clientLoad: Load = async (node, { operation, values }, onResponse, signal) => {
  // A retry would hide an error.
  const client = new CairnClient({ endpoints: [`127.0.0.1:${node.clientPort}`], maxAttempts: 1 });
  const callUntilAborted = async (): Promise<void> => {
    while (!signal.aborted) {
      const key = randomKey();
      const startMs = performance.now();
      const result = await (operation === 'write' ? client.put(key, randomValue(values)) : client.get(key));
      if (result === null) throw new Error(`expected a value of ${key}, found none`);
      onResponse(performance.now() - startMs);
    }
  };
  try {
    await Promise.all(Array.from({ length: CALLS_IN_FLIGHT }, callUntilAborted));
  } finally {
    await client.close();
  }
};

export const leanLoad: Load = ({ httpUrl }, { operation, values }, onResponse, signal) => {
  const valueTexts = values.map((value) => JSON.stringify(value));
  const requests = requestsForAllKeys(operation === 'read' ? 'GET' : 'PUT', valueTexts);
  return sendLeanLoad({ httpUrl, requests, connections: HTTP_CONNECTIONS }, onResponse, signal);
};

function httpRequest({ operation, values }: Workload): autocannon.Request {
  const path = `/api/v1/kv/${randomKey()}`;
  if (operation === 'read') return { method: 'GET', path };
  const headers = { 'content-type': 'application/json' };
  return { method: 'PUT', path, headers, body: JSON.stringify({ value: randomValue(values) }) };
}

export const autocannonLoad: Load = async (node, workload, onResponse, signal) => {
  const options: autocannon.Options = {
    url: node.httpUrl,
    connections: HTTP_CONNECTIONS,
    duration: MAX_SECONDS,
    // autocannon stops only when it takes a sample.
    sampleInt: 100,
    setupClient: (client) =>
      client.setRequests(Array.from({ length: KEYS_PER_CONNECTION }, () => httpRequest(workload))),
  };
  const { non2xx, errors } = await new Promise<autocannon.Result>((resolve, reject) => {
    const cannon = autocannon(options, (error: Error | null, result) => (error ? reject(error) : resolve(result)));
    // The latencies in autocannon's result are whole milliseconds, and include the warm-up.
    cannon.on('response', (_client, _status, _bytes, latencyMs) => onResponse(latencyMs));
    signal.addEventListener('abort', () => cannon.stop());
  });
  if (non2xx > 0 || errors > 0) {
    throw new Error(`expected only responses with 2xx, found ${non2xx} others and ${errors} errors`);
  }
};
