import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { CairnClient, UpdateOperators } from '../../src/client/index.ts';
import { ScriptedCluster } from './scripted-cluster.ts';

interface Room {
  title: string;
  members: string[];
}

/** The compiler runs this test: the build fails if a valid line is rejected, or if an invalid line is accepted. */
export function typedPatches<T extends object>(cairn: CairnClient, room: Room, some: Partial<T>, any: object): unknown {
  const update: UpdateOperators = { $set: room, $push: { log: { $each: [1], $slice: -5 } }, $min: { at: new Date() } };
  return [
    [room, some, any, [], Buffer.from('{}')].map((patch) => cairn.patch('a', patch)),
    cairn.patch('a', some),
    cairn.patch('a', room),
    cairn.patch('a', { $ref: '#/a', $set: null, title: 'Hi' }),
    cairn.update('a', update),
    cairn.update('a', { $set: some, $inc: { 'stats.joins': 1, big: 1n }, $unset: { note: '' } }),
    cairn.patchMany({ prefix: 'a', filter: {}, patch: some }),
    // @ts-expect-error A patch has no operators.
    cairn.patch('a', { title: 'Hi', $inc: { n: 1 } }),
    // @ts-expect-error A patch has no operators.
    cairn.txn({ success: [{ patch: 'a', changes: update }] }),
    // @ts-expect-error The operator is misspelled.
    cairn.update('a', { $incr: { n: 1 } }),
    // @ts-expect-error The second operator is misspelled.
    cairn.transaction((tx) => tx.update('a', { $set: { n: 1 }, $addtoset: { members: 'ann' } })),
    // @ts-expect-error A string cannot be added.
    cairn.updateMany({ prefix: 'a', filter: {}, update: { $inc: { n: '1' } } }),
    // @ts-expect-error There is no such operator.
    { $rename: { a: 'b' } } satisfies UpdateOperators,
  ];
}

test('a node of protocol 1.17 gets no update, no append and no filter, which it would misread', async () => {
  const cluster = new ScriptedCluster();
  const { client, scheduler, requests } = cluster;
  cluster.versionMinor = 17;
  const changes = { $set: { n: 1 } };
  for (const call of [
    () => client.update('a', changes),
    () => client.updateMany({ prefix: 'a', filter: {}, update: changes }),
    () => client.txn({ failure: [{ update: 'a', changes }] }),
    () => client.txn({ compare: [{ key: 'a', filter: {} }] }),
    () => client.append('{a}:', 1, { counter: '{a}' }),
  ] as (() => Promise<unknown>)[]) {
    await assert.rejects(scheduler.run(call()), {
      code: 'not_implemented',
      outcome: 'not_executed',
      message: /upgrade/,
    });
  }
  assert.equal(requests.length, 0);
  await scheduler.run(client.patch('a', { $ref: 'a', $set: null }));
  await scheduler.run(client.txn({ compare: [{ key: 'a', exists: true }], success: [{ patch: 'a', changes: {} }] }));
});

test('a patch refuses operators before it is sent, in every way to send it', async () => {
  const { client, scheduler, requests } = new ScriptedCluster();
  const body: object = { name: 'Ann', $inc: { credits: 100 } };
  for (const patch of [body, { toJSON: () => body }, Buffer.from('{"\\u0024inc":{"credits":100}}')]) {
    for (const call of [
      () => client.patch('a', patch),
      () => client.patchMany({ prefix: 'a', filter: {}, patch }),
      () => client.txn({ success: [{ patch: 'a', changes: patch }] }),
      () => client.transaction((tx) => tx.patch('a', patch)),
    ] as (() => Promise<unknown>)[]) {
      await assert.rejects(scheduler.run(call()), { name: 'InvalidRequestError', message: /\$inc.*use update/ });
    }
  }
  assert.equal(requests.length, 0);
});

test('a node of protocol 1.18 gets updates of single keys, but none by a filter', async () => {
  const cluster = new ScriptedCluster();
  const { client, scheduler } = cluster;
  cluster.versionMinor = 18;
  const update = { $set: { n: 1 } };
  await scheduler.run(client.update('a', update));
  await scheduler.run(client.transaction((tx) => tx.update('a', update)));
  const refusal = { code: 'not_implemented', message: /too old for updateMany/ };
  await assert.rejects(scheduler.run(client.updateMany({ prefix: 'a', filter: {}, update })), refusal);
});

test('an append goes to the leader of its counter', async () => {
  const cluster = new ScriptedCluster();
  cluster.leaders = [1, 2, 3, 1];
  await cluster.warmUp();
  const nodeOf = async (call: Promise<unknown>): Promise<string> => {
    await cluster.scheduler.run(call);
    return cluster.lastNode;
  };
  for (const tag of 'abcdefgh') {
    const counter = `last:{${tag}}`;
    const leader = await nodeOf(cluster.client.put(counter, 0));
    assert.equal(await nodeOf(cluster.client.append(`log:{${tag}}:`, 1, { counter })), leader);
  }
});
