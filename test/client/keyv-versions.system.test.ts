import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, beforeEach, test } from 'node:test';
import { Keyv as Keyv5 } from 'keyv';
import { Keyv as Keyv6 } from 'keyv6';
import { CairnClient, UnavailableError } from '../../src/client/index.ts';
import { KeyvCairn } from '../../src/client/keyv.ts';
import type { RunningNode } from '../../src/main.ts';
import { startServer } from '../server/api/binary/harness.ts';
import { until } from '../integration/data-directory.ts';
import { startInProcess } from '../integration/node-in-process.ts';

/** What both versions have. */
interface AnyKeyv {
  get(key: string): Promise<unknown>;
  has(key: string): Promise<boolean>;
  set(key: string, value: unknown, ttl?: number): Promise<boolean>;
  setMany(entries: { key: string; value: unknown }[]): Promise<boolean[]>;
  delete(key: string): Promise<boolean>;
  clear(): Promise<void>;
  iterator(argument?: unknown): AsyncIterable<unknown>;
  on(event: 'error', listener: (error: Error) => void): unknown;
}

const KINDS = {
  'Keyv 5': (store: KeyvCairn, namespace: string) => new Keyv5(store, { namespace }) as AnyKeyv,
  'Keyv 5 without its prefix': (store: KeyvCairn, namespace: string) =>
    new Keyv5(store, { namespace, useKeyPrefix: false }) as AnyKeyv,
  'Keyv 6': (store: KeyvCairn, namespace: string) => new Keyv6(store, { namespace }) as AnyKeyv,
};

let node: RunningNode;
let client: CairnClient;
const directory = mkdtempSync(join(tmpdir(), 'cairn-keyv-'));

before(async () => {
  node = await startInProcess(directory, ['--partitions', '4']);
  client = new CairnClient({ endpoints: [`127.0.0.1:${node.clientPort}`] });
});

beforeEach(() => client.deleteRange({ prefix: '' }));

after(async () => {
  await client.close();
  await node.stop();
  rmSync(directory, { recursive: true });
});

async function all(items: AsyncIterable<unknown>): Promise<unknown[]> {
  const found = [];
  for await (const item of items) found.push(item);
  return found;
}

for (const [kind, open] of Object.entries(KINDS)) {
  const isPrefixed = kind === 'Keyv 5';

  test(`${kind}: namespaces do not touch each other`, async () => {
    const [a, b] = [open(new KeyvCairn(client), 'a'), open(new KeyvCairn(client), 'b')];
    const others = [new Keyv5(new KeyvCairn(client), { namespace: 'c' }), new Keyv6(new KeyvCairn(client))];
    for (const other of [b, ...others]) await other.set('k', 'other');
    const keys = [':k', 'b::k', 'c:k', 'k'];
    for (const key of keys) assert.equal(await a.get(key), undefined, key);
    assert.deepEqual(await a.setMany(keys.map((key) => ({ key, value: 1 }))), [true, true, true, true]);
    assert.deepEqual(
      await all(a.iterator()),
      keys.map((key) => [key, 1]),
    );
    await a.clear();
    assert.equal(await a.has('k'), false);
    for (const other of [b, ...others] as AnyKeyv[]) assert.equal(await other.get('k'), 'other');
  });

  test(`${kind}: what earlier releases stored is found with legacyKeys, and does not come back`, async () => {
    const keyv = open(new KeyvCairn(client, { legacyKeys: true }), 'a');
    for (const key of ['x', 'y']) await client.put(isPrefixed ? `a:${key}` : key, { value: 'old' });
    assert.deepEqual([await keyv.get('x'), await keyv.has('y')], ['old', true]);
    assert.equal(await open(new KeyvCairn(client), 'a').has('x'), isPrefixed);
    assert.equal(await keyv.delete('x'), true);
    assert.equal(await keyv.get('x'), undefined);
    await keyv.set('y', 'new');
    assert.deepEqual(await all(keyv.iterator()), [['y', 'new']]);
    await keyv.clear();
    assert.deepEqual([await keyv.get('x'), await keyv.get('y')], [undefined, undefined]);
    assert.equal(await keyv.delete('y'), false);
  });

  test(`${kind}: a key outside the namespace stays, also if it looks like one of Keyv`, async () => {
    const keyv = open(new KeyvCairn(client, { legacyKeys: true }), 'a');
    await client.put('limit', { value: 5 }, { ttlSeconds: 600 });
    const before = await client.get('limit');
    await keyv.set('limit', 1);
    await keyv.delete('limit');
    await keyv.clear();
    assert.deepEqual([await keyv.get('limit'), await client.get('limit')], [undefined, before]);
    const tombstone = await client.get(Buffer.from('a:\xfflimit', 'latin1'));
    assert.ok(isPrefixed ? tombstone === null : tombstone!.expiresAt! >= before!.expiresAt!);
  });

  test(`${kind}: the keys of other programs are neither read nor deleted`, async () => {
    const keyv = open(new KeyvCairn(client, { legacyKeys: true }), 'a');
    await client.put('price', { value: 5, currency: 'EUR' });
    assert.equal(await keyv.get('price'), undefined);
    await keyv.set('price', 1);
    await keyv.delete('price');
    assert.notEqual(await client.get('price'), null);
  });

  test(`${kind}: each ttl has the effect that it has in Keyv's own store`, async () => {
    const [keyv, own] = [open(new KeyvCairn(client), 'a'), open(new Map() as never, 'a')];
    const key = isPrefixed ? 'a:k' : 'a::k';
    for (const ttl of [0, -1000, null, undefined, Number.NaN, 60_000.5, 1e13, Number.MAX_SAFE_INTEGER, Infinity]) {
      const outcome = async (each: AnyKeyv): Promise<unknown[]> => {
        await each.set('k', 'before');
        return [await each.set('k', 'after', ttl as number), await each.has('k'), await each.get('k')];
      };
      assert.deepEqual(await outcome(keyv), await outcome(own), String(ttl));
      assert.equal((await client.get(key))?.expiresAt !== undefined, ttl === 60_000.5, String(ttl));
    }
    assert.equal(await keyv.set('k', 1, 0.5), true);
    await until('the key expires', async () => (await client.get(key)) === null);
  });

  test(`${kind}: without a node a get misses before its deadline, and the listener hears why once`, async (t) => {
    const { server } = await startServer(t);
    const store = new KeyvCairn({ endpoints: [`127.0.0.1:${server.port}`] });
    t.after(() => store.disconnect());
    const keyv = open(store, 'a');
    const errors: Error[] = [];
    keyv.on('error', (error) => errors.push(error));
    await keyv.set('k', 1);
    await server.close(0);
    assert.equal(await keyv.get('k'), undefined);
    assert.equal(errors.length, 1);
    assert.ok(errors[0] instanceof UnavailableError);
    assert.match(errors[0].message, /^127\.0\.0\.1:\d+ can't be reached/);
  });
}

test('Keyv 5: a store with two namespaces refuses clear() and iterator(), which do not say whose they are', async () => {
  const store = new KeyvCairn(client);
  const [a, b] = ['a', 'b'].map((namespace) => new Keyv5(store, { namespace, throwOnErrors: true }));
  await Promise.all([a!.set('k', 1), b!.set('k', 2)]);
  const refusal = /expected one namespace for this KeyvCairn, found "a" and "b"; give each/;
  await assert.rejects(a!.clear(), refusal);
  await assert.rejects(all((a as AnyKeyv).iterator()), refusal);
  assert.deepEqual([await a!.get('k'), await b!.get('k')], [1, 2]);
});

test('Keyv 5 without its prefix: a store with two namespaces refuses every key', async () => {
  const store = new KeyvCairn(client);
  const open = (namespace: string): Keyv5 => new Keyv5(store, { namespace, useKeyPrefix: false, throwOnErrors: true });
  await open('a').set('x', 1);
  assert.equal(await open('a').get('x'), 1);
  await assert.rejects(open('b').get('x'), /give each Keyv a KeyvCairn of its own/);
});

test('Keyv 6: namespaces share a store, and deleteMany answers for each key', async () => {
  const store = new KeyvCairn(client);
  const [a, b] = ['a', 'b'].map((namespace) => new Keyv6(store, { namespace }));
  await Promise.all([a!.set('k', 1), b!.set('k', 2)]);
  await a!.clear();
  assert.deepEqual([await a!.get('k'), await b!.get('k')], [undefined, 2]);
  assert.deepEqual(await b!.deleteMany(['k', 'none']), [true, false]);
});

test('a listener that throws hides neither the error nor other listeners', async () => {
  const store = new KeyvCairn(client);
  const [first, second] = [1, 2].map(() => new Keyv5(store, { throwOnErrors: true }));
  first!.on('error', () => assert.fail('a mistake'));
  const heard: unknown[] = [];
  second!.on('error', (error: unknown) => heard.push(error));
  await assert.rejects(first!.get('k'.repeat(100_000)), (error) => error === heard[0]);
});
