// Each write is executed before a split, and retried after the split.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { StagedCluster } from '../../../../sim/cluster/staged-cluster.ts';
import { deletionOf, placed, putOf, putOperation, write, written } from '../../../../sim/writing.ts';
import { CairnError } from '../../../../src/base/errors.ts';
import type { Answer, Command, Outcome } from '../../../../src/database/commands/command.ts';
import { withRetry } from '../../../../src/database/writes/idempotency/idempotency-keys.ts';
import { peerWire } from '../../../../src/encoding/codec/peer-protocol.ts';
import { nodesOf, split } from '../../../database/splits/splitting.ts';
import { detects, worldOf, type Story } from './staged-splits.ts';

const KEYS = Array.from({ length: 16 }, (_, i) => `key:${String(i).padStart(2, '0')}`);
const NAMES = {
  'an Idempotency-Key': (command: Command): Command => withRetry(command, 'name'),
  'a session': (command: Command): Command => ({
    ...command,
    retry: { by: 'session', client: 'client'.padEnd(16), slot: 0, sequence: 1, isRepeated: true },
  }),
};

const PUT = putOf(1, KEYS[0]!, '1');
const PLACED_KEYS = KEYS.map((key) => deletionOf(1, key).key);
const GETS = PLACED_KEYS.map((key) => ({ kind: 'get', key }) as const);
const PATCH = {
  kind: 'patch',
  format: 'merge',
  key: PUT.key,
  patch: PUT.value,
  expiry: null,
  condition: null,
} as const;
const TXN = { kind: 'txn', compares: [], success: [], failure: [] } as const;
const OTHER_WRITES: Record<string, Command> = {
  'a put': PUT,
  'a rejected put': { ...PUT, condition: { exists: true } },
  'a patch': PATCH,
  'a delete of an absent key': deletionOf(1, KEYS[0]!),
  'a transaction of increments': {
    ...TXN,
    success: PLACED_KEYS.map((key, by) => ({ kind: 'increment', key, path: '', by })),
  },
  'a transaction whose comparison fails': {
    ...TXN,
    compares: [{ target: 'exists', key: PUT.key, exists: true }],
    failure: GETS,
  },
  'a rejected transaction': { ...TXN, success: [...GETS, { ...PATCH, format: 'json', patch: Buffer.from('[]') }] },
};

/** What a client sees of an outcome. */
function resultsOf(outcome: Outcome): unknown {
  if (outcome instanceof CairnError) return [outcome.code, outcome.message];
  const { succeeded, found, results } = outcome;
  return [written(outcome), succeeded, found && [...found.value], results?.map(resultsOf)];
}

function send(world: StagedCluster, command: Command, node = 0): Promise<Outcome> {
  const { service } = nodesOf(world)[node]!;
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
    const first = resultsOf(await answerOf(world, batch));
    assert.deepEqual(resultsOf(await retryAfterSplit(world, batch)), first);
  };

  test(`a batch with ${name} that deletes absent keys gets its first results`, deletesAbsentKeys);

  test(`a batch with ${name} gets its mixed results at every node after each of two splits`, async (t) => {
    const world = await worldOf(t, { nodes: 3, groups: 2 });
    await fill(world);
    const keys = KEYS.flatMap((key, i) => [key, `{${key}}absent`, `absent${i}`]);
    const batch = withName({ kind: 'batch', operations: keys.map((key) => deletionOf(1, key)) });
    const first = resultsOf(await answerOf(world, batch));
    for (const partitions of [4, 16]) {
      await split(world, partitions);
      for (const node of [0, 1, 2]) assert.deepEqual(resultsOf(await send(world, batch, node)), first);
    }
  });

  test(`a batch with ${name} and a record of release 0.5.0 is not executed again`, async (t) => {
    const world = await worldOf(t, { nodes: 1, groups: 1 });
    t.mock.method(peerWire.RecordedBatch, 'encode', () => undefined);
    const batch = withName({ kind: 'batch', operations: KEYS.map((key) => deletionOf(1, key)) });
    await answerOf(world, batch);
    const { results } = (await retryAfterSplit(world, batch)) as Answer;
    for (const result of results!) assert.match((result as CairnError).message, /already executed/);
  });

  for (const [kind, command] of Object.entries(OTHER_WRITES)) {
    test(`${kind} with ${name} gets its first response`, async (t) => {
      const world = await worldOf(t, { nodes: 1, groups: 1 });
      const first = resultsOf(await send(world, withName(command)));
      assert.deepEqual(resultsOf(await retryAfterSplit(world, withName(command))), first);
    });
  }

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
