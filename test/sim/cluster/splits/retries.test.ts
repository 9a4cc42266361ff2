// Each write is executed before a split, and retried after the split.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { StagedCluster } from '../../../../sim/cluster/staged-cluster.js';
import { deletionOf, placed, putOf, putOperation, write } from '../../../../sim/writing.js';
import { CairnError } from '../../../../src/base/errors.js';
import type { Answer, Command, Outcome } from '../../../../src/database/commands/command.js';
import { withRetry } from '../../../../src/database/writes/idempotency/idempotency-keys.js';
import { nodesOf, split } from '../../../database/splits/splitting.js';
import { detects, worldOf, type Story } from './staged-splits.js';

const KEYS = Array.from({ length: 16 }, (_, i) => `key:${String(i).padStart(2, '0')}`);
const NAMES = {
  'an Idempotency-Key': (command: Command): Command => withRetry(command, 'name'),
  'a session': (command: Command): Command => ({
    ...command,
    retry: { by: 'session', client: 'client'.padEnd(16), slot: 0, sequence: 1, isRepeated: true },
  }),
};

function send(world: StagedCluster, command: Command): Promise<Outcome> {
  const { service } = nodesOf(world)[0]!;
  return world.run(write(service, placed(command, service.partitionCount)));
}

async function answerOf(world: StagedCluster, command: Command): Promise<Answer> {
  const outcome = await send(world, command);
  if (outcome instanceof CairnError) throw outcome;
  return outcome;
}

function fill(world: StagedCluster): Promise<Answer> {
  return answerOf(world, { kind: 'batch', operations: KEYS.map((key) => putOperation(1, key, '"later"')) });
}

/** Overwrites the keys, splits, and retries. Fails if the retry changes a key. */
async function retryAfterSplit(world: StagedCluster, command: Command): Promise<Outcome> {
  await fill(world);
  await split(world, 8);
  const outcome = await send(world, command);
  const values = await world.run(Promise.all(KEYS.map((key) => world.get(world.cluster.hosts[0]!, key))));
  assert.ok(
    values.every((value) => value === 'later'),
    'the retry was executed again',
  );
  return outcome;
}

for (const [name, withName] of Object.entries(NAMES)) {
  const deletesAbsentKeys: Story = async (t) => {
    const world = await worldOf(t, { nodes: 1, groups: 1 });
    const operations = KEYS.map((key, i) => (i % 2 === 0 ? deletionOf(1, key) : putOperation(1, key, '1')));
    const batch = withName({ kind: 'batch', operations });
    await answerOf(world, batch);
    const { results } = (await retryAfterSplit(world, batch)) as Answer;
    for (const result of results!) assert.match((result as CairnError).message, /already executed/);
  };

  test(`a batch with ${name} that deletes absent keys is not executed again`, deletesAbsentKeys);

  test(`the batch with ${name} detects split-batch-repeated`, (t) =>
    detects(t, 'split-batch-repeated', deletesAbsentKeys, /executed again/));

  test(`a batch with ${name} that was written in pieces gets its first results`, async (t) => {
    const world = await worldOf(t, { nodes: 1, groups: 1 });
    const value = JSON.stringify('x'.repeat(2000));
    const batch = withName({ kind: 'batch', operations: KEYS.map((key) => putOperation(1, key, value)) });
    const revisionsOf = ({ results }: Answer): number[] => results!.map((result) => (result as Answer).revision);
    const first = revisionsOf(await answerOf(world, batch));
    assert.ok(new Set(first).size > 1);
    assert.deepEqual(revisionsOf((await retryAfterSplit(world, batch)) as Answer), first);
  });

  for (const groups of [1, 2]) {
    test(`a transaction with ${name} over ${groups} partitions gets its first revision`, async (t) => {
      const world = await worldOf(t, { nodes: 1, groups });
      const success = KEYS.map((key) => ({ ...putOf(1, key, '1'), condition: null }));
      const txn = withName({ kind: 'txn', compares: [], success, failure: [] });
      const { revision } = await answerOf(world, txn);
      assert.equal(((await retryAfterSplit(world, txn)) as Answer).revision, revision);
    });
  }

  test(`a page of a range delete with ${name} gets its first count`, async (t) => {
    const world = await worldOf(t, { nodes: 1, groups: 2 });
    await fill(world);
    const keys = KEYS.map((key) => deletionOf(1, key).key);
    const page = withName({ kind: 'deleteUnchanged', keys, upTo: Number.MAX_SAFE_INTEGER });
    assert.equal((await answerOf(world, page)).deletedCount, KEYS.length);
    assert.equal(((await retryAfterSplit(world, page)) as Answer).deletedCount, KEYS.length);
  });
}

const reusesKeys: Story = async (t) => {
  const world = await worldOf(t, { nodes: 1, groups: 2 });
  for (const key of KEYS) await answerOf(world, withRetry(putOf(1, key, '1'), key));
  await split(world, 8);
  for (const key of KEYS) {
    const outcome = await send(world, withRetry(putOf(1, `other-${key}`, '1'), key));
    assert.equal((outcome as CairnError).code, 'idempotency_key_reused', 'a second request was executed');
  }
};

test('an Idempotency-Key from before a split is refused for another request', reusesKeys);

test('the reused keys detect split-reservation-by-count', (t) =>
  detects(t, 'split-reservation-by-count', reusesKeys, /second request|children-equal-their-parent/));
