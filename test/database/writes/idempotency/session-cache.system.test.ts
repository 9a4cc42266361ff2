import assert from 'node:assert/strict';
import { test } from 'node:test';
import v8 from 'node:v8';
import vm from 'node:vm';
import { putOf } from '../../../../sim/writing.ts';
import type { SessionCall } from '../../../../src/database/commands/command.ts';
import { MAX_SESSION_CACHE_BYTES, Sessions } from '../../../../src/database/writes/idempotency/sessions.ts';
import type { Evaluation } from '../../../../src/database/writes/step.ts';

v8.setFlagsFromString('--expose-gc');
const collect = vm.runInNewContext('gc') as () => void;
const PUT = putOf(1, 'key', '1');
const WRITES = 100_000;

function usedBytes(): number {
  collect();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

/** `nameOf` returns the client, the slot and the partition of a write. */
function mostCachedBytes(sequence: number, nameOf: (i: number) => [number, number, number]): number {
  const sessions = new Sessions();
  const state = { read: () => null, retentionStart: () => 0 };
  const before = usedBytes();
  let most = 0;
  for (let i = 0; i < WRITES; i++) {
    const [number, slot, partition] = nameOf(i);
    const client = Buffer.from(String(number).padStart(16)).toString('latin1');
    const call: SessionCall = { by: 'session', client, slot, sequence, isRepeated: false };
    const parts = { group: { partition, raft: { term: 1 } }, state, revision: 1, rows: { count: 1, put() {} } };
    const evaluation = parts as unknown as Evaluation;
    assert.equal(sessions.recordOf(PUT, call, evaluation.group, evaluation.state), null);
    sessions.record(PUT, call, { revision: 1 }, evaluation);
    if (i % 4000 === 0) most = Math.max(most, usedBytes() - before);
  }
  return most;
}

test('slots that write once, as those of a run id, are not cached', () => {
  assert.ok(mostCachedBytes(1, (i) => [i, 0, 0]) < 1 << 20);
});

const SHAPES: Record<string, (i: number) => [number, number, number]> = {
  'many clients': (i) => [i, 0, 0],
  'many clients of a high partition': (i) => [i, 0, 255],
  'many clients with a high slot': (i) => [i, 1000, 0],
  'many slots': (i) => [i >> 14, i & 0x3fff, 0],
  'many slots in many partitions': (i) => [0, i % 10_000, (i * 7919) % 251],
};
for (const [shape, nameOf] of Object.entries(SHAPES)) {
  test(`the cache of sessions keeps its limit of bytes with ${shape}`, () => {
    const bytes = mostCachedBytes(2, nameOf);
    assert.ok(bytes < 1.1 * MAX_SESSION_CACHE_BYTES, `${bytes}`);
  });
}
