import assert from 'node:assert/strict';
import { test } from 'node:test';
import { staged } from '../../../../sim/cluster/mirrors/mirror-world.ts';
import { keyed, named, putOf, putOperation, write } from '../../../../sim/writing.ts';
import { CairnError } from '../../../../src/base/errors.ts';
import { hashKey } from '../../../../src/database/commands/key.ts';
import type { MirrorWorld } from '../../../../sim/cluster/mirrors/mirror-world.ts';
import type { Site } from '../../../../sim/cluster/mirrors/site.ts';
import type { WriteTarget } from '../../../../sim/writing.ts';
import type { Answer, Command } from '../../../../src/database/commands/command.ts';
import { assertRefused, PAIR, stateOf } from './promotion-stories.ts';

type Name = (target: WriteTarget, repeated: boolean) => WriteTarget;
type CommandFor = (partitions: number) => Command;

const client = new Uint8Array(16);
const NAMES: Record<string, (slot: number) => Name> = {
  'an Idempotency-Key': (slot) => (target) => keyed(target, `payment-${slot}`),
  'the first write of a slot': (slot) => (target, repeated) => named(target, { client, slot, sequence: 1, repeated }),
  'a later write of a slot': (slot) => (target, repeated) => named(target, { client, slot, sequence: 5, repeated }),
};
const KEYS = Array.from({ length: 12 }, (_, i) => `a/${i}`);

const single: CommandFor = (partitions) => putOf(partitions, 'a/single', '1');
const batch: CommandFor = (partitions) => ({
  kind: 'batch',
  operations: KEYS.map((key) => putOperation(partitions, key, '1')),
});
const transfer: CommandFor = (partitions) => ({
  kind: 'txn',
  compares: [],
  success: KEYS.slice(0, 4).map((key) => ({ ...putOf(partitions, `${key}/account`, '2'), condition: null })),
  failure: [],
});

async function send(world: MirrorWorld, site: Site, name: Name, command: CommandFor, repeated = true): Promise<Answer> {
  const { service } = site.node;
  const outcome = await world.run(write(name(service, repeated), command(service.partitionCount)));
  if (outcome instanceof CairnError) throw outcome;
  return outcome;
}

function revisionsOf({ revision, results = [] }: Answer): unknown[] {
  return [revision, ...results.map((result) => (result instanceof CairnError ? result.code : result.revision))];
}

async function switchOver(world: MirrorWorld): Promise<void> {
  await world.promote();
  await world.catchUp();
}

for (const [what, nameOf] of Object.entries(NAMES)) {
  for (const sourcePartitions of [1, 3]) {
    test(`a retry with ${what} gets its first answer at both sites, after a switch from ${sourcePartitions} to 2 partitions and back`, () =>
      staged({ ...PAIR, sourcePartitions, mirrorNodes: sourcePartitions, skewMs: 60_000 }, async (world) => {
        const sent: { name: Name; command: CommandFor; revisions: unknown[] }[] = [];
        for (let switches = 0; switches < 3; switches++) {
          for (const command of [single, batch, transfer]) {
            const name = nameOf(sent.length);
            sent.push({ name, command, revisions: revisionsOf(await send(world, world.source, name, command, false)) });
          }
          await switchOver(world);
          for (const { name, command, revisions } of sent) {
            for (const site of world.sites)
              assert.deepEqual(revisionsOf(await send(world, site, name, command)), revisions);
          }
        }
      }));
  }
}

const payment = NAMES['an Idempotency-Key']!(0);

test('Rule retries-cross-a-switch: a write between the first copy of the records and the fence counts once', (t) =>
  staged(PAIR, async (world) => {
    const { source } = world.a.node.mirror;
    const fence = source.fence.bind(source);
    let first: unknown;
    t.mock.method(source, 'fence', async (...[caller, request]: Parameters<typeof fence>) => {
      if (request.isCheck !== true) first ??= await write(payment(world.a.node.service, false), single(3));
      return fence(caller, request);
    });
    await switchOver(world);
    assert.equal((await send(world, world.b, payment, single)).revision, (first as Answer).revision);
  }));

for (const [what, nameOf] of Object.entries(NAMES)) {
  for (const [kind, command] of Object.entries({ single, transfer })) {
    test(`a ${kind} write with ${what} that waits at the demotion does not run after a switch back`, (t) =>
      staged(PAIR, async (world) => {
        const name = nameOf(0);
        const { source } = world.a.node.mirror;
        const fence = source.fence.bind(source);
        let first: Promise<unknown> | undefined;
        t.mock.method(source, 'fence', (...[caller, request]: Parameters<typeof fence>) => {
          if (request.isCheck !== true && first === undefined) {
            // The hold keeps the write waiting until the fence has arrived.
            for (const { writer } of world.a.nodes) writer.hold = () => new CairnError('not_ready', 'held');
            first = write(name(world.a.node.service, false), command(3));
          }
          return fence(caller, request);
        });
        await switchOver(world);
        const retried = await send(world, world.b, name, command);
        await switchOver(world);
        assertRefused(await world.run(first!), 'unavailable', /not executed.*stopped being the source/);
        assert.deepEqual(revisionsOf(await send(world, world.a, name, command)), revisionsOf(retried));
      }));
  }
}

test('a retried batch executes only the part that the former source has not executed', () =>
  staged(PAIR, async (world) => {
    const isDone = (key: string): boolean => hashKey(Buffer.from(key), 3).partition === 1;
    const name = NAMES['a later write of a slot']!(0);
    const part: CommandFor = (partitions) => ({
      kind: 'batch',
      operations: KEYS.filter(isDone).map((key) => putOperation(partitions, key, '1')),
    });
    const { revision } = await send(world, world.a, name, part, false);
    await switchOver(world);
    const answer = await send(world, world.b, name, batch);
    assert.deepEqual(
      answer.results!.map((result) => (result as Answer).revision === revision),
      KEYS.map(isDone),
    );
    for (const key of KEYS) assert.equal(await world.get(world.b, key), 1);
    assert.deepEqual(revisionsOf(await send(world, world.b, name, batch)), revisionsOf(answer));
  }));

test('a batch that the former source has written in pieces counts once', () =>
  staged({ ...PAIR, sourcePartitions: 1 }, async (world) => {
    const value = JSON.stringify('x'.repeat(2500));
    const count = Math.ceil(world.a.node.writer.limits.maxEntryBytes / value.length) + 4;
    const large: CommandFor = (partitions) => ({
      kind: 'batch',
      operations: Array.from({ length: count }, (_, i) => putOperation(partitions, `a/${i}`, value)),
    });
    const first = revisionsOf(await send(world, world.a, payment, large));
    assert.ok(new Set(first).size > 1, 'the batch was split');
    await switchOver(world);
    assert.deepEqual(revisionsOf(await send(world, world.b, payment, large)), first);
  }));

test('a retry finds its inherited record after the new source has split', () =>
  staged(PAIR, async (world) => {
    const names = Array.from({ length: 8 }, (_, slot) => NAMES['an Idempotency-Key']!(slot));
    const first: unknown[] = [];
    for (const name of names) first.push(revisionsOf(await send(world, world.a, name, batch)));
    await switchOver(world);
    await world.run(world.b.node.splits.request({ kind: 'split', partitions: 8 }));
    await world.until('the new source has split', () => world.b.nodes[0]?.host.groups.length === 8);
    await world.catchUp();
    for (const [i, name] of names.entries())
      assert.deepEqual(revisionsOf(await send(world, world.b, name, batch)), first[i]);
  }));

test('another request with an Idempotency-Key of the former source is rejected', () =>
  staged(PAIR, async (world) => {
    await send(world, world.a, payment, single);
    await switchOver(world);
    const other: CommandFor = (partitions) => putOf(partitions, 'a/single', '2');
    await assert.rejects(send(world, world.b, payment, other), { code: 'idempotency_key_reused' });
  }));

test('a retry of a write that a forced promotion has lost is executed, although records were copied before', (t) =>
  staged(
    PAIR,
    async (world) => {
      await send(world, world.a, NAMES['an Idempotency-Key']!(1), batch);
      await world.catchUp();
      const { partitions } = world.b.node.mirror;
      const { source } = world.a.node.mirror;
      const fence = source.fence.bind(source);
      t.mock.method(source, 'fence', (...[caller, request]: Parameters<typeof fence>) =>
        request.isCheck === true ? fence(caller, request) : Promise.reject(new CairnError('unavailable', 'no leader')),
      );
      const records = source.records.bind(source);
      t.mock.method(source, 'records', async (...request: Parameters<typeof records>) => {
        t.mock.method(partitions, 'apply', () => new Promise(() => {}));
        await write(payment(world.a.node.service, false), single(3));
        return records(...request);
      });
      await assert.rejects(world.promote(), /has begun/);
      assert.notDeepEqual(stateOf(world.b).inherited!.partitionCounts, []);
      world.cutLink();
      await world.promote({ force: true });
      assert.equal(await world.get(world.b, 'a/single'), null);
      await send(world, world.b, payment, single);
      assert.equal(await world.get(world.b, 'a/single'), 1);
    },
    { catchesUp: false },
  ));

test('a source that does not list its records can still be replaced as planned', (t) =>
  staged(PAIR, async (world) => {
    t.mock.method(world.a.node.mirror.source, 'records', () => Promise.resolve({}));
    await switchOver(world);
    assert.equal(stateOf(world.b).inherited, undefined);
  }));
