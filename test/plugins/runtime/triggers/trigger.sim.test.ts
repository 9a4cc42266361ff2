// The triggers of these tests run on simulated nodes, so that no test waits for a real timer.

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { TriggerJson } from '../../../../src/base/plugin-json.ts';
import type { Change } from '../../../../src/plugins/runtime/types.ts';
import { sleep } from '../../../../src/ports/backoff.ts';
import { peopledAccess } from '../../../database/access/memory-access.ts';
import {
  CHECKPOINT_KEY,
  keys,
  SHORT_TIMINGS,
  TriggerWorld,
  type WorldShape,
} from '../../../sim/cluster/triggers/trigger-world.ts';

const NEVER = new Promise<void>(() => undefined);
const LOCK_KEY = `lock:{${CHECKPOINT_KEY}}`;
const READ = ['read'] as const;
const READ_AND_WRITE = ['read', 'write'] as const;

async function worldOf(t: TestContext, shape: WorldShape = {}): Promise<TriggerWorld> {
  const world = new TriggerWorld(shape);
  t.after(() => world.end());
  await world.start();
  return world;
}

/** What the handler has taken, as `type key`. */
function taken({ checker }: TriggerWorld): string[] {
  return checker.taken.map(({ type, key }) => `${type} ${key}`.trim());
}

async function put(world: TriggerWorld, key: string | Uint8Array, value: unknown): Promise<number> {
  return (await world.run(world.writer.put(key, value))).revision;
}

async function untilError(world: TriggerWorld, pattern: RegExp): Promise<TriggerJson> {
  const find = (): TriggerJson | undefined => world.statuses.find(({ error }) => pattern.test(error ?? ''));
  await world.until(`a status has the error ${pattern}`, () => find() !== undefined, 10_000);
  return find()!;
}

test('a trigger gets the state, and then each kind of change', async (t) => {
  const world = await worldOf(t);
  await world.run(world.write(['k2', 'k1', 'other']));
  await world.startPlugins();
  await world.run(world.writer.delete('k1'));
  await world.run(world.writer.put('k3', null, { ttlSeconds: 0.2 }));
  await world.until('the key expires', () => taken(world).length === 5);
  assert.deepEqual(taken(world), ['state k1', 'state k2', 'delete k1', 'put k3', 'expire k3']);
  const [deleted, written] = world.calls.flat().slice(2) as [Change, Change];
  assert.deepEqual(Object.keys(deleted), ['type', 'key', 'keyBytes', 'revision']);
  assert.equal(written.value, null);
  assert.ok(written.expiresAt instanceof Date);
});

test('a filter selects the state and the changes alike', async (t) => {
  const world = await worldOf(t);
  world.options = { prefix: 'k', filter: { name: { $regex: '^a+b' } } };
  await put(world, 'k1', { name: 'aab' });
  await put(world, 'k2', { name: 'b' });
  await put(world, 'k3', Buffer.from('{"name":"ab"}'));
  await world.startPlugins();
  await put(world, 'k4', { name: 'b' });
  await put(world, 'k2', { name: 'ab' });
  await world.catchUp(await put(world, 'k1', { name: 'b' }));
  assert.deepEqual(taken(world), ['state k1', 'put k2', 'leave k1']);
});

test('a state goes on between keys that are not UTF-8, and raw values come as bytes', async (t) => {
  const world = await worldOf(t);
  const binary = Array.from({ length: 120 }, (_, i) => Uint8Array.of(0x6b, 0x80 + i));
  await world.run(world.writer.batch(binary.map((key) => ({ put: key, bytes: key }))));
  world.handle = () => (world.calls.length === 2 ? NEVER : undefined);
  world.startsPlugins = true;
  await world.until('the second list comes', () => world.calls.length === 2);
  await world.run(world.stopGracefully(world.holder!));
  await world.startPlugins();
  const changes = [...world.calls[0]!, ...world.calls[2]!];
  assert.deepEqual(
    changes.map(({ keyBytes, value }) => [keyBytes, value]),
    binary.map((key) => [key, key]),
  );
});

test('maxChanges limits the lists of the state and of the changes, and a new value causes no reset', async (t) => {
  const world = await worldOf(t);
  world.options = { prefix: 'k', maxChanges: 2 };
  await world.run(world.write(keys(5)));
  await world.startPlugins();
  world.options = { prefix: 'k', maxChanges: 120 };
  await world.run(world.stopGracefully(world.holder!));
  await world.run(world.write(keys(130)));
  await world.catchUp();
  assert.deepEqual(
    world.calls.map(({ length }) => length),
    [2, 2, 1, 120, 10],
  );
});

test('a failed list comes again unchanged after growing pauses, whatever the handler did to it', async (t) => {
  const world = await worldOf(t);
  await world.startPlugins();
  const calledMs: number[] = [];
  world.handle = (list) => {
    if (calledMs.push(world.scheduler.nowMs) > 5) return;
    for (const { keyBytes, value, expiresAt } of (list as Change[]).splice(0)) {
      keyBytes.fill(0);
      expiresAt?.setTime(0);
      (value as number[]).fill(0);
    }
    throw new Error('not now');
  };
  const success = [
    { put: 'k1', value: [1], ttlSeconds: 1000 },
    { put: 'k2', bytes: Uint8Array.of(1) },
  ];
  const { revision } = await world.run(world.writer.txn({ success }));
  assert.ok((await untilError(world, /^the handler failed: not now$/)).revision < revision);
  await world.catchUp(revision);
  assert.equal(world.calls.length, 6);
  assert.equal(world.calls[0]!.length, 2);
  for (const list of world.calls) assert.deepEqual(list, world.calls[0]);
  assert.ok(calledMs[5]! - calledMs[4]! > 4 * (calledMs[1]! - calledMs[0]!));
  assert.equal(world.statuses[0]!.error, undefined);
});

test('a handler may throw anything', async (t) => {
  const world = await worldOf(t);
  await world.startPlugins();
  await world.run(world.write(['k']));
  const thrown: [unknown, RegExp][] = [
    [undefined, /: undefined$/],
    [Object.create(null), /: a value that is not an Error$/],
    [new Error('x'.repeat(100_000)), /: x{500}\.\.\.$/],
  ];
  for (const [value, pattern] of thrown) {
    world.handle = () => Promise.reject(value);
    await world.run(world.write(['k']));
    await untilError(world, pattern);
  }
});

test('a call that never returns shows in the status, and is repeated at last', async (t) => {
  const world = await worldOf(t);
  await world.startPlugins();
  world.handle = () => (world.calls.length === 1 ? NEVER : undefined);
  await world.run(world.write(['k']));
  assert.ok((await untilError(world, /has not returned for more than 2 s/)).lagSeconds! >= 2);
  await untilError(world, /did not return within 4 s/);
  await world.catchUp();
  assert.deepEqual(taken(world), ['put k']);
});

test('the lag grows after the clock was set back', async (t) => {
  const world = await worldOf(t);
  const { cluster } = world;
  cluster.convertsTimes = true;
  const { clock } = cluster.hosts[0]!.machine;
  clock.jumpWall(3_600_000);
  cluster.clocks.look();
  await put(world, 'other', 1);
  clock.jumpWall(-3_600_000);
  await world.startPlugins();
  world.handle = () => NEVER;
  await world.run(world.write(['k']));
  const { lagSeconds } = await untilError(world, /has not returned for more than 2 s/);
  assert.ok(lagSeconds! >= 1 && lagSeconds! < 10, `${lagSeconds}`);
});

test('a changed prefix or filter under the same name gives a reset and the new state', async (t) => {
  const world = await worldOf(t);
  await put(world, 'k', { n: 1 });
  await put(world, 'l', { n: 2 });
  await world.startPlugins();
  for (const options of [{ prefix: '' }, { prefix: '', filter: { n: 2 } }, { prefix: '', filter: { n: 2 } }]) {
    world.options = options;
    await world.run(world.stopGracefully(world.holder!));
    await world.startPlugins();
  }
  assert.deepEqual(taken(world), ['state k', 'reset', 'state k', 'state l', 'reset', 'state l']);
});

test('deleting the checkpoint frees a trigger whose handler fails on a change', async (t) => {
  const world = await worldOf(t);
  await world.startPlugins();
  world.handle = (list) => assert.notEqual(list[0]!.type, 'put');
  await world.run(world.write(['k']));
  await untilError(world, /the handler failed/);
  await world.run(world.writer.delete(CHECKPOINT_KEY));
  await world.catchUp();
  assert.deepEqual(taken(world), ['reset', 'state k']);
});

test('another value in the key of the checkpoint stays, and the status says what to do', async (t) => {
  const world = await worldOf(t);
  await put(world, CHECKPOINT_KEY, { revision: 'mine' });
  world.startsPlugins = true;
  await untilError(world, /the key triggers\/plugin\/trigger.* a valid checkpoint; delete it/);
  assert.deepEqual((await world.run(world.writer.get(CHECKPOINT_KEY)))?.value, { revision: 'mine' });
  await world.run(world.writer.delete(CHECKPOINT_KEY));
  await world.startPlugins();
  assert.equal(world.statuses[0]!.error, undefined);
});

test('an idle trigger saves its checkpoint seldom, also on all keys', async (t) => {
  const world = await worldOf(t);
  world.options = { prefix: '' };
  await world.startPlugins();
  await world.scheduler.runFor(4 * SHORT_TIMINGS.idleCheckpointMs);
  const count = async (): Promise<number> => {
    const revisions: number[] = [];
    for await (const { revision } of world.writer.versions(CHECKPOINT_KEY)) revisions.push(revision);
    return revisions.length;
  };
  const saves = await world.run(count());
  assert.ok(saves >= 4 && saves <= 6, `${saves} saves`);
  assert.deepEqual(world.calls, []);
});

test('a slow handler has one call at a time, and the changes that wait come in full lists', async (t) => {
  const world = await worldOf(t);
  await world.startPlugins();
  let [running, most] = [0, 0];
  world.handle = async (_, { machine }) => {
    most = Math.max(most, ++running);
    await sleep(machine.clock, 300);
    running--;
  };
  for (const key of keys(150)) await world.run(world.write([key]));
  await world.catchUp();
  world.checker.check();
  assert.equal(most, 1);
  assert.ok(world.calls.length < 30, `${world.calls.length} calls`);
});

test('all nodes report the revision, and a stop hands the lock over at once without repeats', async (t) => {
  const world = await worldOf(t, { nodes: 3 });
  await world.startPlugins();
  await world.run(world.write(['k1']));
  const { newest } = world.checker;
  await world.until('all report the write', () => world.statuses.every(({ revision }) => revision >= newest));
  assert.deepEqual(world.statuses.map(({ runsHere }) => runsHere).sort(), [false, false, true]);
  for (const { lagSeconds } of world.statuses) assert.ok(lagSeconds! < 1);

  const first = world.holder!;
  world.handle = (_, { machine }) => sleep(machine.clock, SHORT_TIMINGS.stopMs / 2);
  await world.run(world.write(['k2']));
  await world.until('the call is under way', () => world.calls.length === 2);
  await world.run(world.stopGracefully(first));
  await world.until('another one has the lock', () => world.holder !== undefined, SHORT_TIMINGS.lockTtlMs / 4);
  await world.run(world.write(['k3']));
  await world.catchUp();
  assert.deepEqual(taken(world), ['put k1', 'put k2', 'put k3']);
});

test('a stop releases the lock although the handler hangs', async (t) => {
  const world = await worldOf(t);
  await world.startPlugins();
  world.handle = () => NEVER;
  await world.run(world.write(['k']));
  await world.until('the call is under way', () => world.calls.length === 1);
  world.startsPlugins = false;
  await world.scheduler.run(world.stopGracefully(world.holder!), 2 * SHORT_TIMINGS.stopMs);
  assert.equal(await world.run(world.writer.get(LOCK_KEY)), null);
});

test('a holder whose lock was taken calls the handler no more, and saves nothing', async (t) => {
  const world = await worldOf(t);
  await world.startPlugins();
  await put(world, LOCK_KEY, { holder: 'another', ttlSeconds: 1000 });
  const checkpoint = await world.run(world.writer.get(CHECKPOINT_KEY));
  await world.run(world.write(['k1']));
  assert.equal((await untilError(world, /lock .* was lost/)).runsHere, false);
  await world.run(world.write(['k2']));
  await world.scheduler.runFor(SHORT_TIMINGS.idleCheckpointMs);
  assert.ok(!taken(world).includes('put k2'));
  assert.deepEqual(await world.run(world.writer.get(CHECKPOINT_KEY)), checkpoint);
  await world.run(world.writer.delete(LOCK_KEY));
  await world.catchUp();
  world.checker.check();
});

test('the status names each right that is missing, and the trigger goes on when it is given', async (t) => {
  const access = peopledAccess();
  const needed = ['lock-queue:{triggers/plugin/', 'lock:{triggers/plugin/', 'triggers/plugin/', 'k'];
  const grant = (prefixes: readonly string[]): void => {
    const allow = prefixes.map((prefix) => ({ prefix, rights: prefix === 'k' ? READ : READ_AND_WRITE }));
    access.apply({ what: 'role', role: { name: 'clerk', allow } });
  };
  const world = await worldOf(t, { access });
  world.startsPlugins = true;
  for (const [i, prefix] of needed.entries()) {
    grant(needed.slice(0, i));
    const { error } = await untilError(world, new RegExp(`^user "ann" [^.]*"${prefix.replace('{', '\\{')}`));
    assert.match(error!, /needs read on the prefix "k", and read and write on the prefixes "triggers\/plugin\/"/);
  }
  grant(needed);
  await world.startPlugins();
  assert.equal(world.statuses[0]!.error, undefined);
});
