import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import { Prng } from '../../../sim/prng.ts';
import type { Clock } from '../../../src/ports/clock.ts';
import { PatchAdmission } from '../../../src/database/writes/patch-admission.ts';
import { GUARANTEED_BYTES, QueuePool } from '../../../src/ports/queue-pool.ts';
import { ManualClock } from '../../server/api/binary/harness.ts';
import type { Outcome, Patch } from '../../../src/database/commands/command.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { ValueChecker } from '../../../src/database/schemas/value-checker.ts';
import { Writer } from '../../../src/database/writes/writer.ts';
import { SimNode } from '../../server/node/sim-node.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';

const SECOND_MS = 1000;

interface SlowNode {
  readonly node: SimNode;
  /** How many patches were evaluated in each loop turn. */
  readonly patchesByTurn: readonly number[];
  /** Adds a member with this name to the value of `key`. */
  patch(name: string): Promise<Outcome>;
}

/** A node on which the evaluation of a patch takes `stepMs`. */
async function nodeWithSlowPatches(stepMs: number): Promise<SlowNode> {
  const node = await SimNode.start(SimMachine.first(new Prng(1)));
  await node.run(node.put('key', '{}'));
  const { clock } = node.machine;
  let lateMs = 0;
  let evaluated = 0;
  const patchesByTurn: number[] = [];
  const slowClock: Clock = {
    wallMs: () => clock.wallMs(),
    monotonicMs: () => clock.monotonicMs() + (lateMs += stepMs),
    setTimer: (delayMs, callback) => clock.setTimer(delayMs, callback),
    defer: (callback) =>
      clock.defer(() => {
        patchesByTurn.push(evaluated);
        evaluated = 0;
        callback();
      }),
  };
  const { host, engine, transactions, schemas } = node.node;
  const nextRevision = host.nextRevision.bind(host);
  host.nextRevision = (...args) => {
    evaluated++;
    return nextRevision(...args);
  };
  const writer = new Writer({
    seals: { refusal: () => null },
    foundingPartitions: 1,
    ...node.node.writer.limits,
    host,
    engine,
    clock: slowClock,
    locks: transactions.locks,
    memory: node.node.memory,
    queuePool: new QueuePool(),
    validator: new ValueChecker(schemas.known),
  });
  return {
    node,
    patchesByTurn,
    patch: (name) =>
      new Promise((resolve) => {
        const command: Patch = {
          kind: 'patch',
          key: hashKey(Buffer.from('key'), 1),
          format: 'merge',
          patch: Buffer.from(`{"${name}":1}`),
          expiry: null,
          condition: null,
        };
        const refusal = writer.write(0, command, resolve);
        if (refusal !== null) resolve(refusal);
      }),
  };
}

test('patches that take long are evaluated one in each loop turn, each over the result of the last', async () => {
  const { node, patch } = await nodeWithSlowPatches(5);
  const { host } = node.node;
  const answers = ['a', 'b', 'c'].map(patch);
  assert.equal(host.unappliedEntries, 1);
  // Another write in the same turn goes ahead.
  const put = node.put('other', '1');
  assert.equal(host.unappliedEntries, 2);
  assert.equal((await node.run(put)).code, 'ok');
  for (const answer of await node.run(Promise.all(answers))) assert.ok(!(answer instanceof CairnError));
  assert.equal(await node.run(node.get('key')), '{"a":1,"b":1,"c":1}');
});

test('waiting patches are admitted only while the loop turn has time left', async () => {
  const { node, patch, patchesByTurn } = await nodeWithSlowPatches(2.5);
  await node.run(Promise.all(['a', 'b', 'c', 'd', 'e', 'f'].map(patch)));
  assert.deepEqual(patchesByTurn.slice(0, 3), [2, 2, 2]);
});

test('patches that take no time are evaluated in the step in which they come', async () => {
  const { node, patch } = await nodeWithSlowPatches(0);
  const answers = ['a', 'b', 'c'].map(patch);
  assert.equal(node.node.host.unappliedEntries, 3);
  await node.run(Promise.all(answers));
});

test('a patch of any size may wait while the queue has room', () => {
  const clock = new ManualClock();
  const patches = new PatchAdmission(clock, new QueuePool(0));
  void patches.wait(GUARANTEED_BYTES - 1, 1000);
  void patches.wait(GUARANTEED_BYTES, 1000);
  assert.throws(() => patches.wait(1, 1000), { code: 'overloaded', message: /pool/, extra: { queuedMs: 0 } });
});

test('a patch is refused as overloaded while others have waited for four seconds', async () => {
  const { node, patch } = await nodeWithSlowPatches(4 * SECOND_MS);
  const taken = [patch('a'), patch('b')];
  const refused = await patch('c');
  assert.ok(refused instanceof CairnError);
  assert.equal(refused.code, 'overloaded');
  assert.match(refused.message, /the queue of patches is full: the wait is \d+000 ms, and its limit is 4000 ms/);
  await node.run(Promise.all(taken));
  assert.equal(await node.run(node.get('key')), '{"a":1,"b":1}');
});
