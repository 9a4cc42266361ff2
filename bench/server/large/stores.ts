// The same four operations in the protocols of Cairn, etcd and MongoDB. Each store syncs a write to
// its log before it responds.
import type { Document as Command } from 'mongodb';
import { Prng } from '../../../sim/prng.ts';
import type { CairnNode } from '../../runner/cairn-node.ts';
import { rangeKeyOf } from '../../runner/data-set.ts';
import { etcdGet, etcdPut, etcdRange, etcdTxn } from '../../runner/etcd-requests.ts';
import type { Etcd } from '../../runner/etcd.ts';
import { mongoRequest, type Mongo } from '../../runner/mongodb.ts';
import { replayAll, type Request, type Target } from '../../runner/replay.ts';
import { documentOf, jsonOf, VALUE_BYTES, type Document } from './documents.ts';

/** The default cache depends on the machine, so the benchmarks set its size. */
export const CACHE_MB = 256;
export const CACHE_FLAGS = [`--block-cache-size-mb=${CACHE_MB}`];
const COLLECTION = 'documents';

export interface Store {
  readonly name: string;
  readonly target: Target;
  get(id: number): Request;
  range(firstId: number, limit: number): Request;
  /** Inserts the document, or replaces it. */
  put(document: Document): Request;
  insertMany(documents: readonly Document[]): Request;
}

export function cairnStore({ httpUrl, child }: CairnNode): Store {
  const read = (route: string, items: number): Request => ({
    bytes: Buffer.from(`GET /api/v1/kv/${route} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n`, 'latin1'),
    minResponseBytes: items * VALUE_BYTES,
  });
  const write = (method: string, route: string, body: string): Request => {
    const headers = `Host: 127.0.0.1\r\nContent-Type: application/json\r\nContent-Length: ${body.length}`;
    const bytes = Buffer.from(`${method} /api/v1/kv/${route} HTTP/1.1\r\n${headers}\r\n\r\n${body}`, 'latin1');
    return { bytes, minResponseBytes: 1 };
  };
  return {
    name: 'Cairn',
    target: { protocol: 'http', port: Number(new URL(httpUrl).port), cpuMs: () => child.cpuMs() },
    get: (id) => read(rangeKeyOf(id), 1),
    range: (firstId, limit) => read(`range?startKey=${rangeKeyOf(firstId)}&limit=${limit}`, limit),
    put: ({ key, value }) => write('PUT', key, `{"value":${jsonOf(value)}}`),
    insertMany: (documents) =>
      write('POST', 'batch', `{${documents.map(({ key, value }) => `"${key}":${jsonOf(value)}`).join(',')}}`),
  };
}

export function etcdStore({ leader }: Etcd): Store {
  return {
    name: 'etcd',
    target: leader,
    get: (id) => etcdGet(rangeKeyOf(id), VALUE_BYTES),
    range: (firstId, limit) => etcdRange(rangeKeyOf(firstId), rangeKeyOf(firstId + limit), limit, VALUE_BYTES),
    put: ({ key, value }) => etcdPut([key, jsonOf(value)]),
    insertMany: (documents) => etcdTxn(documents.map(({ key, value }) => [key, jsonOf(value)])),
  };
}

export function mongoStore({ port, child }: Mongo): Store {
  const find = (command: Command, limit: number): Request => ({
    bytes: mongoRequest({ find: COLLECTION, ...command, limit, singleBatch: true }),
    minResponseBytes: limit * VALUE_BYTES,
  });
  const write = (command: Command): Request => ({
    bytes: mongoRequest({ ...command, writeConcern: { w: 1, j: true } }),
    minResponseBytes: 1,
  });
  return {
    name: 'MongoDB',
    target: { protocol: 'mongodb', port, cpuMs: () => child.cpuMs() },
    get: (id) => find({ filter: { _id: rangeKeyOf(id) } }, 1),
    range: (firstId, limit) => find({ filter: { _id: { $gte: rangeKeyOf(firstId) } }, sort: { _id: 1 } }, limit),
    put: ({ key, value }) => write({ update: COLLECTION, updates: [{ q: { _id: key }, u: value, upsert: true }] }),
    insertMany: (documents) =>
      write({ insert: COLLECTION, documents: documents.map(({ key, value }) => ({ _id: key, ...value })) }),
  };
}

export interface Batching {
  readonly keysPerBatch: number;
  readonly connections: number;
}

export const LARGE_BATCHES: Batching = { keysPerBatch: 1000, connections: 4 };

/** Writes the documents with these ids, in this order. `retries` counts batches that the store has rejected. */
export async function load(
  store: Store,
  ids: Uint32Array,
  { keysPerBatch, connections }: Batching,
): Promise<{ readonly keysPerSecond: number; readonly retries: number }> {
  const prng = new Prng(ids[0]!);
  function* batches(): Generator<Request> {
    for (let first = 0; first < ids.length; first += keysPerBatch) {
      yield store.insertMany(Array.from(ids.subarray(first, first + keysPerBatch), (id) => documentOf(id, prng)));
    }
  }
  const { perSecond, requests, retries } = await replayAll(store.target, batches(), connections);
  return { keysPerSecond: (perSecond * ids.length) / requests, retries };
}
