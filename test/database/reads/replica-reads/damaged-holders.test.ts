import assert from 'node:assert/strict';
import test from 'node:test';
import { CairnError, type ErrorCode } from '../../../../src/base/errors.ts';
import { ReplicaReads, type ReplicaReadsOptions } from '../../../../src/database/reads/replica-reads/replica-reads.ts';

/** Chooses a node for a read that has failed on all three replicas, with these errors. */
function chooseAfter(...codes: readonly ErrorCode[]): Promise<unknown> {
  const nodes = ['n1', 'n2', 'n3'];
  const reads = new ReplicaReads({
    nodeId: 'n1',
    clock: { monotonicMs: () => 0, setTimer: (_ms: number, fire: () => void) => queueMicrotask(fire) },
    requestTimeoutMs: 60_000,
    host: { groups: [{ appliedIndex: 1, awaitsRepair: false }] },
    directory: { holdersOf: () => nodes, hurry: () => undefined },
  } as unknown as ReplicaReadsOptions);
  const failures = new Map(codes.map((code, i) => [nodes[i]!, new CairnError(code, code)]));
  return reads.chooseNodes({ revision: 1, indexes: new Map([[0, 1]]) }, [0], failures, reads.deadlineMs());
}

test('Rule damage-is-routed-around: a read is repeated while one of its replicas is being repaired', async () => {
  assert.deepEqual(await chooseAfter('not_ready', 'not_ready', 'corruption'), new Map([['n1', [0]]]));
});

test('a read fails at once with corruption if no replica is being repaired', async () => {
  await assert.rejects(chooseAfter('corruption', 'unavailable', 'corruption'), { code: 'corruption' });
});
