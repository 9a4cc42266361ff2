// Rule limits-survive-a-split: the same requests get the same responses with 1, 4 and 64 partitions. These nodes have
// the limits of a real node. The large values share a hash tag, so a single participant has them all.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { deletionOf, placed, putOperation, write, written } from '../../../sim/writing.ts';
import { CairnError } from '../../../src/base/errors.ts';
import type { Command, Compare, Txn, TxnOperation } from '../../../src/database/commands/command.ts';
import { hashKey, type Key } from '../../../src/database/commands/key.ts';
import { withRetry } from '../../../src/database/writes/idempotency/idempotency-keys.ts';
import { SimNode } from '../../server/node/sim-node.ts';

const MIB = 1 << 20;
const LARGE_KEYS = 17;
const LARGE_VALUE = `{"n":1,"text":"${'x'.repeat(MIB - 17)}"}`;
const TAGS = JSON.stringify({ tags: times(100, (i) => i) });

function times<T>(length: number, itemOf: (i: number) => T): T[] {
  return Array.from({ length }, (_, i) => itemOf(i));
}

const keyOf = (name: string): Key => hashKey(Buffer.from(name), 4);
const large = (i: number): Key => keyOf(`{large}${i % LARGE_KEYS}`);
/** This key is in the lowest partition, and comes first. Its partition is therefore the primary one. */
const PRIMARY = times(99, (i) => keyOf(`primary${i}`)).find(({ partition }) => partition === 0)!;
const PUT = putOperation(1, '{large}small', '1');
const INCREMENT: TxnOperation = { kind: 'increment', key: keyOf('{large}count'), path: '', by: 1 };

const gets = (count: number): TxnOperation[] => times(count, (i) => ({ kind: 'get', key: large(i) }));
const patches = (count: number): TxnOperation[] =>
  times(count, (i) => ({
    kind: 'patch',
    format: 'merge',
    key: large(i),
    patch: Buffer.from('{"n":2}'),
    expiry: null,
    condition: null,
  }));
const compares = (count: number): Compare[] =>
  times(count, (i) => ({ target: 'value', key: large(i), path: '/n', operator: '>', value: Buffer.from('0') }));
const exists = (key: Key): Compare => ({ target: 'exists', key, exists: true });
const puts = (count: number): TxnOperation[] => times(count, (i) => putOperation(1, `key${i}`, '1'));

function txn({ compares = [], success = [], failure = [] }: Partial<Txn>): Txn {
  return { kind: 'txn', compares: [{ target: 'exists', key: PRIMARY, exists: false }, ...compares], success, failure };
}

const ACCEPTED: Record<string, () => Command> = {
  'reads 16 MiB': () => txn({ success: [INCREMENT, ...gets(16)] }),
  'reads 16 MiB in its failure branch': () => txn({ compares: [exists(PRIMARY)], success: [PUT], failure: gets(16) }),
  'patches 16 MiB': () => withRetry(txn({ success: patches(16), failure: gets(1) }), 'patches'),
  'compares 48 MiB': () => txn({ compares: compares(48), success: [PUT] }),
  'reads too much in a branch that does not run': () => txn({ success: [PUT, ...gets(16)], failure: gets(17) }),
  'reads too much in both branches together': () => txn({ success: [PUT, ...gets(2)], failure: gets(16) }),
  'changes too much in both branches together': () => txn({ success: patches(2), failure: patches(16) }),
  'changes 25,000 index rows': () => txn({ success: times(250, (i) => putOperation(1, `tags{large}${i}`, TAGS)) }),
  'has 1,000 operations': () => txn({ success: puts(1000) }),
  'only compares 48 MiB and reads 16 MiB': () => txn({ compares: compares(48), success: gets(16), failure: gets(17) }),
  'only checks that 17 MiB exist': () => txn({ compares: times(LARGE_KEYS, (i) => exists(large(i))) }),
  'only reads 1,000 keys': () =>
    txn({
      compares: puts(999).map(({ key }) => exists(key)),
      success: puts(1000).map(({ key }) => ({ kind: 'get', key })),
    }),
  'is a batch of 10,000 keys': () =>
    withRetry({ kind: 'batch', operations: times(10_000, (i) => deletionOf(1, `key${i}`)) }, 'batch'),
};

const REJECTED: Record<string, () => Command> = {
  'reads 17 MiB': () => txn({ success: [PUT, ...gets(17)] }),
  'patches 17 MiB': () => txn({ success: patches(17) }),
  'compares 49 MiB': () => txn({ compares: compares(49), success: [PUT] }),
  'only reads 17 MiB': () => txn({ success: gets(17) }),
  'only compares 49 MiB': () => txn({ compares: compares(49) }),
  'has 1,001 operations': () => txn({ success: puts(1001) }),
};

/** Checks the code of each request, and returns the responses without their revisions. */
async function responsesWith(partitions: number): Promise<unknown[]> {
  const sizes = { memtableSizeBytes: 64 * MIB, logSegmentSizeBytes: 20 * MIB, maxValueBytes: MIB };
  const options = { ...sizes, partitions, maxEntryBytes: 17 * MIB, tuning: { ringBytes: 36 * MIB } };
  const sim = await SimNode.start(SimMachine.first(new Prng(1)), options);
  const { service, indexes } = sim.node;
  const responses: unknown[] = [];
  try {
    await sim.run(indexes.create('tags', { prefix: 'tags', fields: ['tags[]'] }));
    while ((await sim.run(indexes.get('tags'))).readyPartitions < partitions) await sim.machine.scheduler.runFor(20);
    for (let i = 0; i < LARGE_KEYS; i++) await sim.run(sim.put(`{large}${i}`, LARGE_VALUE));
    for (const [name, commandOf] of Object.entries({ ...ACCEPTED, ...REJECTED })) {
      // A busy key would make its partition the primary one.
      await sim.machine.scheduler.runFor(2000);
      const outcome = await sim.run(write(service, placed(commandOf(), partitions)));
      const { code, error } = written(outcome);
      assert.equal(code, name in ACCEPTED ? 'ok' : 'too_large', `${partitions} partitions, ${name}: ${error?.message}`);
      if (outcome instanceof CairnError) continue;
      const results = outcome.results!.map((each) =>
        each instanceof CairnError ? each.code : (each.deleted ?? each.found?.value.length),
      );
      responses.push({ name, succeeded: outcome.succeeded, results });
    }
    assert.equal(indexes.stats.rowsWritten, 25_000);
  } finally {
    await sim.run(sim.node.close());
  }
  return responses;
}

test('Rule limits-survive-a-split: requests at the limits get the same responses with 1, 4 and 64 partitions', async () => {
  assert.notEqual(large(0).partition, PRIMARY.partition);
  const expected = await responsesWith(1);
  for (const partitions of [4, 64]) assert.deepEqual(await responsesWith(partitions), expected);
});
