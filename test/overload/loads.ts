// Each request of these loads is within the limits, but each load as a whole needs several times a small node's memory.

import { randomBytes } from 'node:crypto';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import type { RequestFields } from '../../src/encoding/codec/client-protocol.ts';
import { encodeEtcdView } from '../../src/encoding/codec/etcd-protocol.ts';
import { framesOf, grpcCall, grpcFrame, grpcStream, type Clients } from './clients.ts';

/** Has one result for each request. */
type Load = (clients: Clients) => Promise<unknown>[] | Promise<Promise<unknown>[]>;

const KV = '/api/v1/kv';
const LARGE = randomBytes(750_000).toString('base64');
const MEDIUM = LARGE.slice(0, 100_000);
/** The large values exceed the block cache of a node with 2 GiB. */
const LARGE_KEYS = 400;
/** Large values in one partition. */
const PLACED_KEYS = 400;
const MEDIUM_KEYS = 500;
const DELETED_KEYS = 90_000;
const STALL_MS = 3000;

const times = <T>(count: number, make: (index: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));
const bytes = (value: string): Buffer => Buffer.from(value);
const json = (value: unknown): Buffer => bytes(JSON.stringify(value));
const largeKey = (index: number): string => `large/${index % LARGE_KEYS}`;
const placedKey = (index: number): string => `{placed}/${index % PLACED_KEYS}`;
const largeKeys = (index: number): string[] => times(15, (i) => largeKey(15 * index + i));
const range = (name: string) => ({ startKey: bytes(`${name}/`), endKey: bytes(`${name}0`) });
const etcdRange = (name: string) => ({ key: bytes(`${name}/`), rangeEnd: bytes(`${name}0`) });
const LARGE_BODY = json({ value: LARGE });
const etcdPut = (key: string, value: string): Buffer =>
  grpcFrame(encodeEtcdView('PutRequest', { key: bytes(key), value: bytes(value) }));
const PUT = '/etcdserverpb.KV/Put';
const RANGE = '/etcdserverpb.KV/Range';
const LIST = grpcFrame(encodeEtcdView('RangeRequest', etcdRange('medium')));

/** A node rejects writes while its compactions lag behind. */
function retried(write: () => Promise<void>, retries = 60): Promise<void> {
  return retries === 0 ? write() : write().catch(() => sleep(500).then(() => retried(write, retries - 1)));
}

/** Writes the data that the named loads read. */
export async function fill(clients: Clients, names: readonly string[]): Promise<void> {
  await clients.fetch('/api/v1/etcd/enable', undefined, 'POST', 'management');
  const session = clients.grpcSession();
  const isNeededBy = (pattern: RegExp): boolean => names.some((name) => pattern.test(name));
  const mediumKeys = isNeededBy(/ranges|exports|queries|lists|etcd-unread/) ? MEDIUM_KEYS : 0;
  for (let i = 0; i < mediumKeys; i++) {
    await Promise.all([
      retried(() => clients.fetch(`${KV}/medium/${i}`, json({ value: MEDIUM }), 'PUT')),
      retried(() => grpcCall(session, PUT, etcdPut(`medium/${i}`, MEDIUM))),
    ]);
  }
  const placedKeys = isNeededBy(/one-partition/) ? PLACED_KEYS : 0;
  for (let i = 0; i < placedKeys; i++) {
    await retried(() => clients.fetch(`${KV}/${encodeURI(placedKey(i))}`, LARGE_BODY, 'PUT'));
  }
  if (!isNeededBy(/gets|txns|large|unread|watched-value/)) return;
  for (let i = 0; i < LARGE_KEYS; i++) await retried(() => clients.fetch(`${KV}/${largeKey(i)}`, LARGE_BODY, 'PUT'));
}

function http(count: number, requestOf: (index: number) => Parameters<Clients['open']>): Load {
  return (clients) => times(count, (i) => clients.fetch(...requestOf(i)));
}

function binary(connections: number, depth: number, requestOf: (index: number) => RequestFields): Load {
  return (clients) => {
    const frames = framesOf(depth, requestOf);
    return times(connections, () => clients.pipeline(frames)).flat();
  };
}

function etcd(count: number, path: string, frame: Buffer): Load {
  return (clients) => times(count, () => grpcCall(clients.grpcSession(), path, frame));
}

/** The clients of `stall` read nothing. The result is that of a large read beside them. */
function unread(count: number, stall: (clients: Clients, index: number) => unknown): Load {
  return async (clients) => {
    void Promise.allSettled(times(count, (i) => stall(clients, i)));
    await sleep(STALL_MS);
    return [clients.fetch(`${KV}/${largeKey(0)}`)];
  };
}

const WATCHES = {
  http: (clients: Clients, name: string) => clients.open(`/api/v1/watch?prefix=${name}/`),
  binary: (clients: Clients, name: string) =>
    clients.send(framesOf(1, () => ({ watch: { ranges: [range(name)], credits: 10_000 } }))),
  etcd(clients: Clients, name: string) {
    const stream = grpcStream(clients.grpcSession(), '/etcdserverpb.Watch/Watch');
    stream.write(grpcFrame(encodeEtcdView('WatchRequest', { createRequest: etcdRange(name) })));
    return stream;
  },
  'etcd-json'(clients: Clients, name: string) {
    const request = { create_request: { key: btoa(`${name}/`), range_end: btoa(`${name}0`) } };
    return clients.open('/v3/watch', json(request), 'POST', 'etcd');
  },
};
type Protocol = keyof typeof WATCHES;
const MIN_EVENT_BYTES: Readonly<Record<Protocol, number>> = { http: 50, binary: 20, etcd: 20, 'etcd-json': 80 };

function receives(stream: Readable, wantedBytes: number): Promise<void> {
  let receivedBytes = 0;
  return new Promise((resolve, reject) => {
    stream.on('data', ({ length }: Buffer) => {
      receivedBytes += length;
      if (receivedBytes >= wantedBytes) resolve();
    });
    stream.on('close', () => reject(new Error('closed')));
  });
}

async function watchers(clients: Clients, protocol: Protocol, name: string, count: number): Promise<Readable[]> {
  const streams = await Promise.all(times(count, async () => WATCHES[protocol](clients, name)));
  await Promise.all(streams.map((stream) => receives(stream, 1)));
  // The first bytes of the binary protocol are only the hello. An open watch reports its progress.
  if (protocol === 'binary') await Promise.all(streams.map((stream) => receives(stream, 1)));
  return streams;
}

function watchedValue(protocol: Protocol): Load {
  return async (clients) => {
    const streams = await watchers(clients, protocol, 'watched', 600);
    const written = protocol.startsWith('etcd')
      ? grpcCall(clients.grpcSession(), PUT, etcdPut('watched/a', LARGE))
      : clients.fetch(`${KV}/watched/a`, LARGE_BODY, 'PUT');
    return [written, ...streams.map((stream) => receives(stream, LARGE.length))];
  };
}

async function deletePrefix(clients: Clients, prefix: string, cursor?: string): Promise<void> {
  const response = await clients.open(`${KV}/range/delete`, json({ prefix, cursor }));
  const step = JSON.parse(await text(response)) as { cursor?: string };
  if (step.cursor !== undefined) await deletePrefix(clients, prefix, step.cursor);
}

function watchedDeletion(protocol: Protocol): Load {
  return async (clients) => {
    const session = clients.grpcSession();
    const batchKeys = protocol.startsWith('etcd') ? 125 : 1000;
    for (let first = 0; first < DELETED_KEYS; first += batchKeys) {
      const keys = times(batchKeys, (i) => `deleted/${first + i}`);
      const success = keys.map((key) => ({ requestPut: { key: bytes(key) } }));
      if (protocol.startsWith('etcd'))
        await grpcCall(session, '/etcdserverpb.KV/Txn', grpcFrame(encodeEtcdView('TxnRequest', { success })));
      else await clients.fetch(`${KV}/batch`, json(Object.fromEntries(keys.map((key) => [key, 1]))));
    }
    const streams = await watchers(clients, protocol, 'deleted', 200);
    const deleted = protocol.startsWith('etcd')
      ? grpcCall(
          session,
          '/etcdserverpb.KV/DeleteRange',
          grpcFrame(encodeEtcdView('DeleteRangeRequest', etcdRange('deleted'))),
        )
      : deletePrefix(clients, 'deleted/');
    return [deleted, ...streams.map((stream) => receives(stream, DELETED_KEYS * MIN_EVENT_BYTES[protocol]))];
  };
}

const lockWaiters: Load = async (clients) => {
  const sessions = times(20, () => clients.grpcSession());
  const firstLease = Date.now();
  const lock = async (index: number): Promise<void> => {
    const session = sessions[index % sessions.length]!;
    const lease = BigInt(firstLease + index);
    await grpcCall(
      session,
      '/etcdserverpb.Lease/LeaseGrant',
      grpcFrame(encodeEtcdView('LeaseGrantRequest', { ID: lease, TTL: 60 })),
    );
    const request = grpcFrame(encodeEtcdView('LockRequest', { name: bytes('lock'), lease }));
    await Promise.race([grpcCall(session, '/v3lockpb.Lock/Lock', request), sleep(STALL_MS)]);
  };
  return times(2000, lock);
};

/** Each connection of a pool sends one large value, and stays open. */
const idleUploaders: Load = async (clients) => {
  const frames = framesOf(1, () => ({ put: { key: bytes('pooled'), value: json(LARGE) } }));
  const puts: Promise<unknown>[] = [];
  while (puts.length < 500) {
    puts.push(...clients.pipeline(frames));
    await Promise.allSettled(puts.slice(-1));
  }
  return puts;
};

const multiGet = (index: number): RequestFields => ({ multiGet: { keys: largeKeys(index).map(bytes) } });
const largePut = (index: number) => ({ put: { key: bytes(`upload/${index}`), value: json(LARGE) } });
const gets = (index: number): object[] => largeKeys(index).map((key) => ({ op: 'get', key }));
const placedGets = (index: number): object[] => times(15, (i) => ({ op: 'get', key: placedKey(15 * index + i) }));
const BATCH = json(Object.fromEntries(times(15, (i) => [`upload/${i}`, LARGE])));

export const LOADS: Readonly<Record<string, Load>> = {
  'http-gets': http(800, (i) => [`${KV}/${largeKey(i)}`]),
  'http-multi-gets': http(60, (i) => [`${KV}/batch/get`, json({ keys: largeKeys(i) })]),
  'http-txns': http(60, (i) => [`${KV}/txn`, json({ success: gets(i) })]),
  'http-writing-txns': http(40, (i) => [
    `${KV}/txn`,
    json({ success: [...gets(i), { op: 'put', key: `t${i}`, value: 1 }] }),
  ]),
  'http-one-partition-txns': http(60, (i) => [
    `${KV}/txn`,
    json({ success: [...placedGets(i), { op: 'put', key: `{placed}/t${i}`, value: 1 }] }),
  ]),
  'http-one-partition-oversized-txn': http(1, () => {
    const gets = times(PLACED_KEYS, (i) => ({ op: 'get', key: placedKey(i) }));
    return [`${KV}/txn`, json({ success: [...gets, { op: 'put', key: '{placed}/t', value: 1 }] })];
  }),
  'http-ranges': http(200, () => [`${KV}/range?prefix=medium/`]),
  'http-large-ranges': http(30, (i) => [`${KV}/range?prefix=large/${(i % 3) + 1}`]),
  'http-distinct-large-ranges': http(60, (i) => [`${KV}/range?startKey=${largeKey(7 * i)}&endKey=large0&limit=2`]),
  'http-large-queries': http(30, (i) => ['/api/v1/query', json({ prefix: `large/${(i % 3) + 1}`, limit: 2 })]),
  'http-exports': http(16, () => [`${KV}/range?prefix=medium/&download=true`]),
  'http-queries': http(150, () => ['/api/v1/query', json({ prefix: 'medium/' })]),
  'http-unread': unread(100, (clients, i) => clients.open(`${KV}/batch/get`, json({ keys: largeKeys(i) }))),
  'binary-gets': binary(15, 60, (i) => ({ get: { key: bytes(largeKey(i)) } })),
  'binary-multi-gets': binary(3, 20, multiGet),
  'binary-ranges': binary(4, 4, () => ({ range: { ...range('medium'), credits: 1000 } })),
  'binary-queries': binary(5, 30, () => ({ query: { json: json({ prefix: 'medium/' }) } })),
  'binary-unread': unread(30, (clients) => clients.send(framesOf(4, multiGet))),
  'etcd-lists': etcd(16, RANGE, LIST),
  'etcd-unread': unread(30, (clients) => grpcStream(clients.grpcSession(), RANGE).end(LIST)),
  'etcd-lock-waiters': lockWaiters,
  'http-watched-value': watchedValue('http'),
  'binary-watched-value': watchedValue('binary'),
  'etcd-watched-value': watchedValue('etcd'),
  'json-watched-value': watchedValue('etcd-json'),
  'http-watched-deletion': watchedDeletion('http'),
  'binary-watched-deletion': watchedDeletion('binary'),
  'etcd-watched-deletion': watchedDeletion('etcd'),
  'json-watched-deletion': watchedDeletion('etcd-json'),
  'http-uploads': http(500, (i) => [`${KV}/upload/${i}`, LARGE_BODY, 'PUT']),
  'http-batch-uploads': http(40, () => [`${KV}/batch`, BATCH]),
  'management-batch-uploads': http(40, () => [`${KV}/batch`, BATCH, 'POST', 'management']),
  'binary-uploads': binary(100, 5, largePut),
  'binary-batch-uploads': binary(40, 1, () => ({ batch: { operations: times(15, largePut) } })),
  'binary-idle-uploaders': idleUploaders,
  'etcd-uploads': etcd(500, PUT, etcdPut('upload', LARGE)),
};
