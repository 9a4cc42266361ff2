import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import {
  CairnClient,
  HistoryGoneError,
  InvalidRequestError,
  UnavailableError,
  type WatchEvent,
} from '../../src/client/index.ts';
import { BinaryClient } from '../../src/client/client.ts';
import { NodeNetwork } from '../../src/platform/network/node-network.ts';
import { NodeRandom } from '../../src/platform/node-random.ts';
import { ManualClock, startServer } from '../server/api/binary/harness.ts';
import { afterwards, SMALL, temporaryDirectory } from '../integration/data-directory.ts';
import { startInProcess } from '../integration/node-in-process.ts';
import { WatchedNode } from '../server/node/watched-node.ts';
import { proxy } from './proxy.ts';

const node = await WatchedNode.shared();
const WRITES = 300;

/** Writes to ten keys, and resolves with the revisions in their order. */
async function write(client: CairnClient, prefix: string, onWrite: (i: number) => unknown): Promise<number[]> {
  const revisions: number[] = [];
  for (let i = 0; i < WRITES; i++) {
    revisions.push((await client.put(`${prefix}${i % 10}`, i)).revision);
    await onWrite(i);
  }
  return revisions;
}

/** Reads events until the one with the last value. */
async function untilLast(events: AsyncIterable<WatchEvent<number>>): Promise<WatchEvent<number>[]> {
  const seen: WatchEvent<number>[] = [];
  for await (const event of events) {
    seen.push(event);
    if (event.value === WRITES - 1) break;
  }
  return seen;
}

test('with initial, the state and the changes have no gap between them while writers run', async (t) => {
  const [writer, reader] = [node.client(t), node.client(t)];
  const all: Promise<WatchEvent<number>[]>[] = [];
  const revisions = await write(writer, 'a:', (i) => {
    if (i % 50 === 25) all.push(untilLast(reader.watch<number>({ prefix: 'a:', initial: true })));
  });
  for (const events of await Promise.all(all)) {
    const live = events.findIndex(({ type }) => type === 'live');
    const [state, changes] = [events.slice(0, live), events.slice(live + 1)];
    const at = events[live]!.revision;
    const before = revisions.filter((revision) => revision <= at);
    assert.deepEqual(new Set(state.map(({ revision }) => revision)), new Set(before.slice(-10)));
    assert.deepEqual(
      changes.map(({ revision }) => revision),
      revisions.slice(before.length),
    );
  }
});

test('a watch goes on at another endpoint when connections are lost: each change once, in order', async (t) => {
  const ways = [await proxy(t, () => node.running.clientPort), await proxy(t, () => node.running.clientPort)];
  const endpoints = ways.map(({ port }) => `127.0.0.1:${port}`);
  const reader = node.client(t, { endpoints, routing: false });
  const writer = node.client(t);
  const since = (await writer.put('b:', -1)).revision;
  const reading = untilLast(reader.watch<number>({ prefix: 'b:', since }));
  const revisions = await write(writer, 'b:', (i) => {
    if (i % 20 === 10) for (const { cut } of ways) cut();
  });
  const seen = await reading;
  assert.deepEqual(
    seen.map(({ revision }) => revision),
    revisions,
  );
  for (const { connections } of ways) assert.ok(connections() > 1);
});

test('an event has what the options ask for; several prefixes are one watch', async (t) => {
  const client = node.client(t);
  const since = (await client.put('c:1', { n: 1 })).revision - 1;
  await client.put('d:1', Buffer.from('hi'));
  await client.delete('c:1');
  const take = async (options: object): Promise<unknown[]> => {
    const seen: unknown[] = [];
    for await (const { type, key, value, previous } of client.watch({ prefix: ['c:', 'd:'], since, ...options })) {
      seen.push([type, key, value, previous]);
      if (seen.length === 3) break;
    }
    return seen;
  };
  const bytes = Uint8Array.from(Buffer.from('hi'));
  assert.deepEqual(await take({ previous: true }), [
    ['put', 'c:1', { n: 1 }, null],
    ['put', 'd:1', bytes, null],
    ['delete', 'c:1', undefined, { n: 1 }],
  ]);
  assert.deepEqual(await take({ keysOnly: true }), [
    ['put', 'c:1', undefined, undefined],
    ['put', 'd:1', undefined, undefined],
    ['delete', 'c:1', undefined, undefined],
  ]);
});

test('with prefixes that overlap, the state has each key once', async (t) => {
  const client = node.client(t);
  for (const key of ['f:1', 'f:12', 'f:2']) await client.put(key, 1);
  const keys: string[] = [];
  for await (const { type, key } of client.watch({ prefix: ['f:1', 'f:', 'f:12'], initial: true })) {
    if (type === 'live') break;
    keys.push(key);
  }
  assert.deepEqual(keys, ['f:1', 'f:12', 'f:2']);
});

test('an event has both values, also when they are large', async (t) => {
  const flags = [...SMALL, '--partitions', '4', '--max-value-mb', '16'];
  const running = await startInProcess(temporaryDirectory(t), flags);
  afterwards(t, () => running.stop());
  const client = new CairnClient({ endpoints: [`127.0.0.1:${running.clientPort}`] });
  afterwards(t, () => client.close());
  const [before, after] = [Buffer.alloc(16 << 20, 1), Buffer.alloc(16 << 20, 2)];
  const { revision: since } = await client.putRaw('large', before);
  await client.putRaw('large', after);
  for await (const { entry, previous } of client.watchRaw({ key: 'large', since, previous: true })) {
    assert.ok(after.equals(entry!.bytes));
    assert.ok(before.equals(previous!.bytes));
    break;
  }
});

test('the loop ends with the reason of the signal; leaving it ends the watch on the node', async (t) => {
  await node.untilWatches(0);
  const client = node.client(t);
  const ending = new AbortController();
  const reason = new Error('enough');
  const watching = (async () => {
    for await (const { type } of client.watch({ prefix: '', progress: true, signal: ending.signal })) {
      assert.equal(type, 'progress');
      ending.abort(reason);
    }
  })();
  await assert.rejects(watching, reason);
  for await (const event of client.watch({ key: 'e', progress: true })) {
    assert.ok(event.revision > 0);
    assert.equal(await node.watchCount(), 1);
    break;
  }
  await node.untilWatches(0);
});

test('the signal also ends the pause before the client connects again', async (t) => {
  const { server, service } = await startServer(t);
  const news = [{ kind: 'progress', revision: 5 }];
  const next = (): Promise<unknown> => (news.length > 0 ? Promise.resolve(news.pop()) : new Promise(() => undefined));
  const watch = { deliveredRevision: 5, takeReport: () => true, next, close: () => undefined };
  service.openWatch = () => Promise.resolve(watch as never);
  const way = await proxy(t, () => server.port);
  let pauses = (): void => undefined;
  const pausing = new Promise<void>((resolve) => (pauses = resolve));
  class ToldRandom extends NodeRandom {
    override uint32(): number {
      pauses();
      return super.uint32();
    }
  }
  // No pause of this clock ever ends.
  const ports = { network: new NodeNetwork(), clock: new ManualClock(), random: new ToldRandom() };
  const client = new BinaryClient({ endpoints: [`127.0.0.1:${way.port}`], routing: false }, ports);
  const ending = new AbortController();
  const events = client.watch({ key: 'a', progress: true, signal: ending.signal });
  await events.next();
  const waiting = events.next();
  way.cut();
  await pausing;
  ending.abort(new Error('enough'));
  await assert.rejects(waiting, /enough/);
  await client.close();
});

test('a watch of a closed client ends with an error, also one under way', async (t: TestContext) => {
  const client = node.client(t);
  const events = client.watch({ key: 'f', progress: true });
  await events.next();
  const waiting = (async () => {
    for await (const event of events) assert.equal(event.type, 'progress');
  })();
  await client.close();
  await assert.rejects(waiting, UnavailableError);
  await assert.rejects(client.watch({ key: 'f' }).next(), UnavailableError);
});

test('a watch from a revision that is gone throws a HistoryGoneError, one from the future another', async (t) => {
  const forgetful = await WatchedNode.forgetful(t);
  const client = forgetful.client(t);
  const { revision } = await client.put('a', 1);
  await client.put('a', 2);
  await forgetful.compact();
  const from = (since: number): Promise<unknown> => client.watch({ key: 'a', since }).next();
  await assert.rejects(from(revision), (error: unknown) => {
    assert.ok(error instanceof HistoryGoneError);
    assert.ok(error.minRevision > revision);
    return true;
  });
  await assert.rejects(from(revision + 4096 * 3_600_000), InvalidRequestError);
});

test('who waits for a lock is told at once when it is free', async (t) => {
  const client = node.client(t);
  // So long that nobody looks at the lock again by itself.
  const hours = { ttlSeconds: 36_000 };
  let next!: Promise<string>;
  await client.lock('job', hours, async () => {
    await new Promise<void>((onWait) => {
      next = client.lock('job', { ...hours, onWait: () => onWait() }, ({ key }) => key);
    });
    // Meanwhile it takes its place, and begins to watch.
    for (let i = 0; i < 50; i++) await client.ping();
  });
  assert.equal(await next, 'lock:{job}');
});
