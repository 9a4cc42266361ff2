/** The requests whose availability a run measures, and the data that they read. No request is retried. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import type { NodePlace } from '../cluster.ts';
import { waitFor } from '../wait-for.ts';

/** Together the documents have twice the size of a node's block cache. */
export const DOCUMENTS = 4000;
const NOISE_BYTES = 3000;
const BATCH = 100;
const PAGE = 5;
const LEASE = { ID: 7, TTL: 3600 };
const TIMEOUT_MS = 3000;
const SETUP_TIMEOUT_MS = 60_000;

const keyOf = (n: number): string => `doc:${String(n).padStart(5, '0')}`;

function documentOf(n: number): object {
  return { n, noise: createHash('shake256', { outputLength: NOISE_BYTES }).update(String(n)).digest('base64') };
}

/** Spreads consecutive serial numbers over all documents. */
const documentFor = (serial: number): number => (serial * 7919) % (DOCUMENTS - PAGE);

const dataUrl = ({ host, httpPort }: NodePlace, path: string): string => `http://${host}:${httpPort}/api/v1/${path}`;
const etcdUrl = ({ host, etcdPort }: NodePlace, path: string): string => `http://${host}:${etcdPort}/v3/${path}`;
const managementUrl = ({ host, managementPort }: NodePlace, path: string): string =>
  `http://${host}:${managementPort}/${path}`;

async function open(method: string, url: string, body?: object, timeoutMs = TIMEOUT_MS): Promise<Response> {
  const content = body && { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } };
  const response = await fetch(url, { method, ...content, signal: AbortSignal.timeout(timeoutMs) });
  if (!response.ok) throw new Error(`${response.status} ${await response.text()}`);
  return response;
}

async function send<T>(...request: Parameters<typeof open>): Promise<T> {
  return (await (await open(...request)).json()) as T;
}

interface Page {
  readonly items: readonly { readonly key: string }[];
}

export async function readDocument(node: NodePlace, n: number): Promise<void> {
  const { value } = await send<{ value: unknown }>('GET', dataUrl(node, `kv/${keyOf(n)}`));
  assert.deepEqual(value, documentOf(n), `${keyOf(n)} has a wrong value`);
}

/** Each call rejects if its request fails, and with an AssertionError if the response is wrong. */
export const CALLS = {
  get: (node, serial) => readDocument(node, documentFor(serial)),
  put: (node, serial) => send('PUT', dataUrl(node, `kv/put:${serial}`), { value: serial }),
  async range(node, serial) {
    const keys = Array.from({ length: PAGE }, (_, i) => keyOf(documentFor(serial) + i));
    const { items } = await send<Page>('GET', dataUrl(node, `kv/range?startKey=${keys[0]!}&endKey=doc;&limit=${PAGE}`));
    assert.deepEqual(
      items.map(({ key }) => key),
      keys,
    );
  },
  transaction(node, serial) {
    const success = ['a', 'b', 'c'].map((part) => ({ op: 'put', key: `txn:${serial}${part}`, value: serial }));
    return send('POST', dataUrl(node, 'kv/txn'), { success });
  },
  async watch(node, serial) {
    const { body } = await open('GET', dataUrl(node, `watch?prefix=watched:${serial}:`));
    await send('PUT', dataUrl(node, `kv/watched:${serial}:key`), { value: serial });
    let events = '';
    for await (const chunk of body!) {
      events += Buffer.from(chunk).toString();
      if (events.includes('event: put')) return;
    }
    throw new Error(`the watch ended: ${events}`);
  },
  async query(node, serial) {
    const n = documentFor(serial);
    const { items } = await send<Page>('POST', dataUrl(node, 'query'), { prefix: 'doc:', filter: { n }, index: true });
    assert.deepEqual(
      items.map(({ key }) => key),
      [keyOf(n)],
    );
  },
  async lease(node) {
    const renewal = await send<{ result?: { TTL: string } }>('POST', etcdUrl(node, 'lease/keepalive'), {
      ID: LEASE.ID,
    });
    if (renewal.result === undefined) throw new Error(JSON.stringify(renewal));
    assert.equal(Number(renewal.result.TTL), LEASE.TTL);
  },
  readyz: async (node) => (await open('GET', managementUrl(node, 'readyz'))).text(),
} satisfies Record<string, (node: NodePlace, serial: number) => Promise<unknown>>;

export type CallName = keyof typeof CALLS;
export const CALL_NAMES = Object.keys(CALLS) as CallName[];

/** Creates the documents, their index and the lease. */
export async function prepareCalls(nodes: readonly NodePlace[]): Promise<void> {
  const node = nodes[0]!;
  const succeed = (method: string, url: string, body: object): Promise<void> =>
    waitFor(`${url} succeeds`, () => send(method, url, body, SETUP_TIMEOUT_MS).then(() => null, String));
  await succeed('POST', managementUrl(node, 'api/v1/etcd/enable'), {});
  await succeed('POST', etcdUrl(node, 'lease/grant'), LEASE);
  await succeed('PUT', dataUrl(node, 'indexes/by-n'), { prefix: 'doc:', fields: ['n'] });
  for (let first = 0; first < DOCUMENTS; first += BATCH) {
    const entries = Array.from({ length: BATCH }, (_, i) => [keyOf(first + i), documentOf(first + i)] as const);
    // A node that received all writes would become the leader of all partitions.
    const receiver = nodes[(first / BATCH) % nodes.length]!;
    await succeed('POST', dataUrl(receiver, 'kv/batch'), Object.fromEntries(entries));
  }
  await waitFor('the index is ready', () => CALLS.query(node, 0).then(() => null, String));
}

/** The node that leads the etcd keyspace, and so renews the lease. */
export async function leaseLeader(node: NodePlace): Promise<string | null> {
  return (await send<{ leader: string | null }>('GET', managementUrl(node, 'api/v1/etcd'))).leader;
}
