// The cases of the differential test for the services Lock and Election.
//
// Difference "a repeated Lock or Campaign with the same lease": each repeated call here has a new value.
// Difference "a waiter whose lease ends": only the leases of owners end here.

import assert from 'node:assert/strict';
import type { EtcdClient, MethodName, RequestOf } from '../../../bench/runner/etcd-client.ts';
import { until } from '../../integration/data-directory.ts';
import { bytes } from './random-requests.ts';
import { ALL_KEYS, isUnavailable, type StorePair } from './store-pair.ts';

const name = bytes('job\xff');
/** The last id is negative for etcd. */
const [FIRST, SECOND, THIRD] = [0xabcn, 2n ** 63n - 1n, 2n ** 64n - 17n];

function both<T>(stores: StorePair, use: (client: EtcdClient) => T): [ofCairn: T, ofEtcd: T] {
  return [use(stores.nodes[stores.requests.length % stores.nodes.length]!), use(stores.etcd)];
}

/** Opens the same call on both stores. */
function open<Name extends MethodName>(stores: StorePair, method: Name, request: RequestOf<Name>) {
  const streams = both(stores, (client) => client.stream(method));
  for (const stream of streams) {
    stream.send(request);
    stream.end();
  }
  return {
    async next() {
      const [found, expected] = await Promise.all([streams[0].next(), streams[1].next()]);
      stores.assertSame(found, expected);
      return expected;
    },
    close: () => streams.forEach((stream) => stream.close()),
  };
}

/** Waits for one change that an open call makes, and compares all keys. */
async function untilKeys(stores: StorePair, count: number): Promise<void> {
  const startRevision = stores.revisions.current + 1;
  const [ofCairn, ofEtcd] = await Promise.all(
    both(stores, async (client) => {
      await until(`${count} keys exist`, async () => (await client.call('Range', ALL_KEYS)).count === count);
      const request = { createRequest: { ...ALL_KEYS, startRevision } };
      const stream = client.stream('Watch');
      stream.send(client === stores.etcd ? request : stores.revisions.toCairn(request));
      await stream.next();
      const { events } = await stream.next();
      stream.close();
      return events[0]!.kv.modRevision;
    }),
  );
  stores.revisions.observe(ofEtcd, ofCairn);
  await stores.call('Range', ALL_KEYS);
}

/** Difference "the code of an `etcdserver:` error in Lock or Election". */
async function compareTexts<Name extends MethodName>(stores: StorePair, method: Name, request: RequestOf<Name>) {
  const textOf = (error: Error) => (isUnavailable(error) ? Promise.reject(error) : error.message);
  const [found, expected] = await Promise.all(both(stores, (client) => client.call(method, request).catch(textOf)));
  assert.equal(found, expected);
}

export async function compareLocks(stores: StorePair): Promise<void> {
  await compareTexts(stores, 'Lock', { name, lease: FIRST });
  await compareTexts(stores, 'Unlock', {});
  for (const ID of [FIRST, SECOND, THIRD]) await stores.call('LeaseGrant', { ID, TTL: 3600 });
  const join = async (request: RequestOf<'Lock'>, keyCount: number) => {
    const call = open(stores, 'Lock', request);
    await untilKeys(stores, keyCount);
    return call;
  };
  const { key } = await (await join({ name, lease: FIRST }, 1)).next();
  const cancelled = await join({ name, lease: SECOND }, 2);
  const next = await join({ name, lease: THIRD }, 3);
  cancelled.close();
  await untilKeys(stores, 2);
  const last = await join({ name, lease: SECOND }, 3);
  await stores.call('Unlock', { key });
  await next.next();
  await stores.call('Unlock', { key });
  await stores.call('LeaseRevoke', { ID: THIRD });
  await last.next();
  await (await join({ lease: FIRST }, 2)).next();

  const defaultTtls = both(stores, async (client) => {
    const { key } = await client.call('Lock', { name: bytes('without a lease') });
    const { kvs } = await client.call('Range', { key });
    return (await client.call('LeaseTimeToLive', { ID: kvs[0]!.lease })).grantedTTL;
  });
  stores.assertSame(...(await Promise.all(defaultTtls)));
}

export async function compareElections(stores: StorePair): Promise<void> {
  await compareTexts(stores, 'Campaign', { name, lease: FIRST });
  for (const method of ['Leader', 'Proclaim', 'Resign'] as const) await stores.call(method, {});
  for (const ID of [FIRST, THIRD]) await stores.call('LeaseGrant', { ID, TTL: 3600 });
  const observer = open(stores, 'Observe', { name });
  const { leader } = (await stores.call('Campaign', { name, lease: FIRST, value: bytes('first') }))!;
  await observer.next();
  const successor = open(stores, 'Campaign', { name, lease: THIRD, value: bytes('successor') });
  await untilKeys(stores, 2);
  for (const value of ['changed', '']) {
    await stores.call('Proclaim', { leader, value: bytes(value) });
    await observer.next();
    await stores.call('Leader', { name });
  }
  for (const method of ['Proclaim', 'Resign'] as const) {
    await stores.call(method, { leader: { ...leader, rev: leader.rev - 1 } });
  }
  await stores.call('Resign', { leader });
  await successor.next();
  await observer.next();
  for (const method of ['Proclaim', 'Resign'] as const) await stores.call(method, { leader });
  const repeated = open(stores, 'Campaign', { name, lease: THIRD, value: bytes('repeated') });
  await untilKeys(stores, 1);
  await observer.next();
  await stores.call('LeaseRevoke', { ID: THIRD });
  await stores.call('Leader', { name });
  for (const call of [repeated, observer]) call.close();
}
