import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { CairnClient, type Appended, type Transaction } from '../../../src/client/index.ts';
import { Cluster, NODES } from '../../integration/cluster-processes.ts';
import { afterwards, SMALL, temporaryDirectory, TIMEOUT_MS } from '../../integration/data-directory.ts';
import { startInProcess } from '../../integration/node-in-process.ts';
import { GuardedNode } from '../../server/node/guarded-node.ts';
import { WatchedNode } from '../../server/node/watched-node.ts';

const [CHECKOUTS, AT_A_TIME] = [32, 8];
const node = await WatchedNode.shared();

/** The invoices of one shop. */
class Invoices {
  readonly prefix: string;
  readonly counter: string;

  constructor(shop: string) {
    this.prefix = `invoice:{${shop}}:`;
    this.counter = `last-invoice:{${shop}}`;
  }

  key(number: number): string {
    return this.prefix + String(number).padStart(16, '0');
  }

  add(tx: Transaction, value: unknown): Appended {
    return tx.append(this.prefix, value, { counter: this.counter });
  }

  async values(client: CairnClient): Promise<unknown[]> {
    return Array.fromAsync(client.range({ prefix: this.prefix }), ({ value }) => value);
  }
}

function clientOf(t: TestContext, endpoints: readonly string[], token?: string): CairnClient {
  const client = new CairnClient({ endpoints, deadlineMs: TIMEOUT_MS, ...(token !== undefined && { token }) });
  afterwards(t, () => client.close());
  return client;
}

async function startNode(t: TestContext, flags: readonly string[]): Promise<string> {
  const running = await startInProcess(temporaryDirectory(t), [...SMALL, ...flags]);
  afterwards(t, () => running.stop());
  return `127.0.0.1:${running.clientPort}`;
}

/** Resolves with how often the function has run. Checks the invoices against what the callers and a watch have got. */
async function checkOutAll(client: CairnClient, invoices: Invoices, meanwhile?: () => Promise<void>): Promise<number> {
  const products = Array.from({ length: CHECKOUTS }, (_, i) => `stock:${i}`);
  const { revision: since } = await client.txn({ success: products.map((put) => ({ put, value: 5 })) });
  const [waiting, sold] = [products.values(), [] as (Appended & { value: string })[]];
  let runs = 0;
  const buy = async (): Promise<void> => {
    for (const product of waiting) {
      const invoice = await client.transaction(async (tx) => {
        runs++;
        tx.put(product, (await tx.get<number>(product))!.value - 1);
        return invoices.add(tx, product);
      });
      if (sold.push({ ...invoice, value: product }) === AT_A_TIME) await meanwhile?.();
    }
  };
  await Promise.all(Array.from({ length: AT_A_TIME }, buy));

  const watched: unknown[] = [];
  for await (const event of client.watch({ prefix: invoices.prefix, since })) {
    assert.ok(event.type === 'put');
    const { key, revision, value } = event;
    if (watched.push({ key, number: watched.length + 1, revision, value }) === CHECKOUTS) break;
  }
  sold.sort((a, b) => a.revision - b.revision);
  assert.deepEqual(watched, sold);
  assert.deepEqual(
    (await client.getMany([...sold.map(({ value }) => value), invoices.counter])).map((each) => [
      each!.value,
      each!.revision,
    ]),
    [...sold.map(({ revision }) => [4, revision]), [CHECKOUTS, sold.at(-1)!.revision]],
  );
  return runs;
}

test('checkouts of different products run their function once, on one partition', async (t) => {
  const client = clientOf(t, [await startNode(t, ['--partitions', '1'])]);
  assert.equal(await checkOutAll(client, new Invoices('shop')), CHECKOUTS);
});

test('checkouts on three nodes with 16 partitions', async (t) => {
  const cluster = await Cluster.start(temporaryDirectory(t), { partitions: 16 });
  afterwards(t, () => cluster.stopAll());
  await cluster.whole();
  const client = clientOf(
    t,
    NODES.map((name) => cluster.endpoint(name)),
  );

  await t.test('run their function once', async () => {
    assert.equal(await checkOutAll(client, new Invoices('shop')), CHECKOUTS);
  });

  await t.test('leave no gap when their coordinator is killed', async () => {
    const invoices = new Invoices('killed');
    await client.put(invoices.counter, 0);
    const { headers } = await cluster.read('n1', `/api/v1/kv/${encodeURIComponent(invoices.counter)}`);
    const { partitions } = JSON.parse((await cluster.manage('n1', '/api/v1/cluster')).body) as {
      partitions: { leader: string | null }[];
    };
    const leader = partitions[Number(headers['x-cairn-partition'])]!.leader ?? 'n1';
    await checkOutAll(client, invoices, async () => void (await cluster.stopNode(leader, 'SIGKILL')));
  });
});

test('checkouts leave no gap during a split', async (t) => {
  const own = await WatchedNode.forgetful(t);
  const [client, invoices] = [own.client(t), new Invoices('shop')];
  const numbers: number[] = [];
  let isSplit = false;
  const buy = async (_: unknown, buyer: number): Promise<void> => {
    for (let isLast = false; !isLast;) {
      isLast = isSplit;
      const work = (tx: Transaction): Appended => (tx.increment(`sold:${buyer}`), invoices.add(tx, buyer));
      numbers.push((await client.transaction(work)).number);
    }
  };
  await Promise.all([...Array.from({ length: AT_A_TIME }, buy), own.split(8).finally(() => (isSplit = true))]);
  assert.deepEqual(
    numbers.toSorted((a, b) => a - b),
    numbers.map((_, i) => i + 1),
  );
  const sold = await Array.fromAsync(client.range<number>({ prefix: 'sold:' }), ({ value }) => value);
  assert.equal(
    sold.reduce((sum, count) => sum + count),
    numbers.length,
  );
});

test('checkouts pass through an edge, which must mirror the numbered keys', async (t) => {
  const source = await startNode(t, ['--partitions', '4']);
  const prefixes = ['--mirror-prefix', 'stock:,invoice:{shop},last-invoice:'];
  const client = clientOf(t, [await startNode(t, ['--mirror-from', source, ...prefixes])]);
  assert.equal(await checkOutAll(client, new Invoices('shop')), CHECKOUTS);
  const elsewhere = client.transaction((tx) => (tx.delete('stock:1'), new Invoices('other').add(tx, 1)));
  await assert.rejects(elsewhere, { code: 'not_mirrored' });
});

test('the result of an append can be read only after its own commit', async (t) => {
  const [client, invoices] = [node.client(t), new Invoices('result')];
  const results: Appended[] = [];
  const { first, second } = await client.transaction(async (tx) => {
    await tx.get('price');
    const both = { first: invoices.add(tx, 'first'), second: invoices.add(tx, Uint8Array.of(255)) };
    assert.throws(() => both.first.number, /known only after its commit/);
    assert.throws(() => tx.put('order', both), /known only after its commit/);
    if (results.push(both.first) === 1) await client.put('price', 2);
    return both;
  });
  const { revision } = (await client.get(invoices.counter))!;
  assert.deepEqual(
    [first, second],
    [1, 2].map((number) => ({ key: invoices.key(number), number, revision })),
  );
  assert.deepEqual([...(await client.getRaw(second.key))!.bytes], [255]);
  assert.throws(() => results[0]!.key, /known only after its commit/);
});

test('an append keeps its place among the writes to its counter and to its keys', async (t) => {
  const [client, invoices] = [node.client(t), new Invoices('order')];
  await client.put(invoices.key(11), 'old');
  const numbers = await client.transaction((tx) => {
    tx.put(invoices.counter, 10);
    tx.delete(invoices.key(11));
    const first = invoices.add(tx, { n: 1 });
    tx.increment(invoices.key(11), { path: 'n' });
    tx.put(invoices.counter, 20);
    const second = tx.append(invoices.prefix, 'second', { counter: invoices.counter, ttlSeconds: 3600 });
    tx.put(invoices.counter, 30);
    return [first, second];
  });
  assert.deepEqual(
    numbers.map(({ number }) => number),
    [11, 21],
  );
  const entries = await client.getMany([invoices.key(11), invoices.key(21), invoices.counter]);
  assert.deepEqual(
    entries.map((each) => [each!.value, each!.expiresAt !== undefined]),
    [
      [{ n: 2 }, false],
      ['second', true],
      [30, false],
    ],
  );
});

test('a function that reads the counter after its append learns the number', async (t) => {
  const [client, invoices] = [node.client(t), new Invoices('counter')];
  const work = async (tx: Transaction): Promise<[Appended, number]> => [
    invoices.add(tx, 1),
    (await tx.get<number>(invoices.counter))!.value,
  ];
  const results = await Promise.all(Array.from({ length: AT_A_TIME }, () => client.transaction(work)));
  for (const [{ number }, read] of results) assert.equal(read, number);
});

test('a function can read the numbered keys before its append, but not after it', async (t) => {
  const [client, invoices] = [node.client(t), new Invoices('range')];
  const addLength = async (tx: Transaction): Promise<void> => {
    invoices.add(tx, (await Array.fromAsync(tx.range({ prefix: invoices.prefix }))).length);
    await assert.rejects(tx.get(invoices.key(1)), /read them before the append/);
    assert.throws(() => tx.range({ prefix: 'invoice:' }), /read them before the append/);
    assert.equal(await tx.get(`${invoices.prefix}summary`), null);
    tx.increment('invoices of all shops');
  };
  await Promise.all(Array.from({ length: 4 }, () => client.transaction(addLength)));
  assert.deepEqual(await invoices.values(client), [0, 1, 2, 3]);
});

test('an index has the appended values, and a value that a schema rejects takes no number', async (t) => {
  const [client, invoices] = [node.client(t), new Invoices('schema')];
  const { prefix } = invoices;
  await client.setSchema(prefix, { required: ['total'] });
  await client.setSchema('buyer:', { type: 'string' });
  await client.createIndex('by-total', { prefix, fields: ['total'] });
  await client.waitForIndex('by-total');
  const checkOut = (invoice: object, buyer: unknown): Promise<Appended> =>
    client.transaction((tx) => {
      for (let i = 0; i < 8; i++) tx.put(`buyer:${i}`, buyer);
      return invoices.add(tx, invoice);
    });
  await assert.rejects(checkOut({}, 'ann'), { code: 'schema_violation', message: /^the append to "invoice:/ });
  await assert.rejects(checkOut({ total: 5 }, 7), { code: 'schema_violation', message: /^the key "buyer:/ });
  await checkOut({ total: 5 }, 'ann');
  const { items } = await client.queryPage({ prefix, filter: { total: 5 }, index: 'by-total' });
  assert.deepEqual(
    items.map(({ key }) => key),
    [invoices.key(1)],
  );
});

test('a checkout needs the write right on its counter, its prefix and its other keys, and no read right', async (t) => {
  const guarded = await GuardedNode.start(t);
  const allow = ['invoice:{shop}', 'last-invoice:', 'sold:'].map((prefix) => ({ prefix, rights: ['write'] }));
  const client = clientOf(t, [`127.0.0.1:${guarded.running.clientPort}`], await guarded.addUser('till', { allow }));
  const checkOut = (shop: string, key: string): Promise<Appended> =>
    client.transaction((tx) => (tx.put(key, 1), new Invoices(shop).add(tx, 1)));
  await assert.rejects(checkOut('other', 'sold:tea'), { code: 'forbidden' });
  await assert.rejects(checkOut('shop', 'stock:tea'), { code: 'forbidden' });
  assert.equal((await checkOut('shop', 'sold:tea')).number, 1);
});
