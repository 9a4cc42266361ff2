import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import type { Outcome, Txn } from '../../../src/database/commands/command.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { put, remove, write } from '../../../sim/writing.ts';
import { answered, PARTITIONS, TxnWorld } from './txn-world.ts';

test('a transaction over several partitions writes all its keys at one revision', async () => {
  for (const nodes of [1, 3] as const) {
    const world = new TxnWorld(1, nodes);
    await world.start();
    const [a, b, c] = world.keysApart(3) as [string, string, string];
    const [node] = world.nodes;
    const { revision, succeeded } = answered(await world.run(world.txn(node!, { put: { [a]: 1, [b]: 2, [c]: 3 } })));
    assert.equal(succeeded, true);
    const found = await world.run(world.txn(node!, { get: [a, b, c] }));
    assert.deepEqual(
      answered(found).results!.map((result) => (result as { revision: number }).revision),
      [revision, revision, revision],
    );
    const last = answered(
      await world.run(world.txn(node!, { if: { [a]: revision, [b]: 7 }, put: { [c]: 4 }, otherwise: [b, c] })),
    );
    assert.equal(last.succeeded, false);
    assert.deepEqual(await world.run(world.read(node!, [a, b, c])), [1, 2, 3]);
    await world.settle();
    world.cluster.stopAll();
  }
});

test('Rule memory-is-budgeted: a transaction that reads large values waits for memory without its locks', async () => {
  const world = new TxnWorld(1, 1);
  await world.start();
  const node = world.nodes[0]!;
  const keys = world.keysApart(PARTITIONS);
  for (const key of keys) assert.equal(await world.run(world.put(node, key, 'x'.repeat(2500))), 'ok');
  const { memory } = node.running!.node;
  const [budget, overdraft] = [memory.share('response'), memory.share('response')];
  budget.resize(memory.maxBytes);
  assert.ok(overdraft.tryGrow(memory.maxBytes));
  const running = world.txn(node, { get: [...keys, ...keys, ...keys, ...keys], put: { written: 1 } });
  await world.until('the transaction waits', () => memory.queues.response.length === 1 && world.leftovers === 0);
  assert.equal(await world.run(world.get(node, 'written')), null);
  overdraft.release();
  assert.equal(answered(await world.run(running)).succeeded, true);
  assert.equal(memory.usedBytes, budget.bytes);
  world.cluster.stopAll();
});

test('an error names the place of its operation in the whole transaction', async () => {
  const world = new TxnWorld(3);
  await world.start();
  const [node] = world.nodes;
  const keys = world.keysApart(4);
  for (const wrong of [0, 3]) {
    await world.run(world.put(node!, keys[wrong]!, 'text'));
    const success = keys.map((key) => {
      return { kind: 'increment', key: hashKey(Buffer.from(key), PARTITIONS), path: '', by: 1 } as const;
    });
    const txn = { kind: 'txn', compares: [], success, failure: [] } as const;
    const outcome = await world.run(write(world.serviceOf(node!), txn));
    assert.ok(outcome instanceof CairnError);
    assert.equal(outcome.extra?.['place'], `success[${wrong}]`);
    assert.ok(outcome.message.startsWith(`success[${wrong}]: `), outcome.message);
    await world.run(world.put(node!, keys[wrong]!, '1'));
    await world.run(remove(world.serviceOf(node!), keys[wrong]!));
  }
  world.cluster.stopAll();
});

test('transfers between accounts through all nodes at once keep their sum, at every read timestamp', async () => {
  for (let seed = 1; seed <= 2; seed++) {
    const world = new TxnWorld(seed);
    await world.start();
    const accounts = world.keysApart(4);
    const [first] = world.nodes;
    answered(await world.run(world.txn(first!, { put: Object.fromEntries(accounts.map((key) => [key, 100])) })));
    let transfers = 0;
    const transferring = world.nodes.flatMap((node, i) =>
      [0, 1].map(async (j) => {
        for (let n = 0; n < 30; n++) {
          const from = accounts[(n + i + j) % 4]!;
          const to = accounts[(n * 3 + i + 1) % 4]!;
          if (from === to) continue;
          const read = answered(await world.txn(node, { get: [from, to] }));
          const [x, y] = read.results!.map((result) => {
            const { found } = result as { found: { value: Uint8Array; revision: number } };
            return { balance: JSON.parse(Buffer.from(found.value).toString()) as number, revision: found.revision };
          });
          const outcome = await world.txn(node, {
            if: { [from]: x!.revision, [to]: y!.revision },
            put: { [from]: x!.balance - 1, [to]: y!.balance + 1 },
          });
          if (!(outcome instanceof CairnError) && outcome.succeeded === true) transfers++;
        }
      }),
    );
    const looking = world.nodes.map(async (node) => {
      for (let n = 0; n < 40; n++) {
        const balances = (await world.read(node, accounts)) as number[];
        assert.equal(
          balances.reduce((sum, each) => sum + each, 0),
          400,
          `seed ${seed}: ${balances.join()}`,
        );
      }
    });
    await world.run(Promise.all([...transferring, ...looking]));
    assert.ok(transfers > 20, `${transfers} transfers`);
    await world.settle();
    world.cluster.stopAll();
  }
});

test('patches in a transaction are limited by what they read and write, not only by what they find', async () => {
  const world = new TxnWorld(5, 1);
  await world.start();
  const [node] = world.nodes;
  const [key] = world.keysApart(1);
  await world.run(put(world.serviceOf(node!), key!, `[[${'1,'.repeat(499)}1]]`));
  // Each patch lets the value grow to eight times its size and makes it small again, three times over.
  const grow = Array.from({ length: 3 }, () => ({ op: 'copy', from: '', path: '/-' }));
  const round = [...grow, { op: 'remove', path: '/3' }, { op: 'remove', path: '/2' }, { op: 'remove', path: '/1' }];
  const patch = Buffer.from(JSON.stringify(Array.from({ length: 3 }, () => round).flat()));
  const patches = (count: number): Txn['success'] =>
    Array.from({ length: count }, () => {
      const operation = { kind: 'patch', key: hashKey(Buffer.from(key!), PARTITIONS), format: 'json', patch } as const;
      return { ...operation, expiry: null, condition: null };
    });
  const run = (success: Txn['success']): Promise<Outcome> =>
    world.run(write(world.serviceOf(node!), { kind: 'txn', compares: [], success, failure: [] }));
  answered(await run(patches(2)));
  const refused = await run(patches(1000));
  assert.match((refused as CairnError).message, /needs more than \d+ steps of work/);
  world.cluster.stopAll();
});

test('the list that is not carried out does not count towards the limit of the other', async () => {
  const world = new TxnWorld(6, 1);
  await world.start();
  const [node] = world.nodes;
  const [primary] = world.keysApart(1);
  const large = world.keysOf(1, 3);
  for (const key of large) await world.run(world.put(node!, key, 'x'.repeat(900_000)));
  const wish = { if: { [primary!]: 0 }, get: large, put: { [primary!]: 1 }, otherwise: large };
  assert.equal(answered(await world.run(world.txn(node!, wish))).succeeded, true);
  world.cluster.stopAll();
});
