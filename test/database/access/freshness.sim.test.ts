import assert from 'node:assert/strict';
import test from 'node:test';
import { AccessFreshness, type AccessFreshnessOptions } from '../../../src/database/access/freshness.ts';
import { CairnError } from '../../../src/base/errors.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { Prng } from '../../../sim/prng.ts';
import { peopledAccess } from './memory-access.ts';

test('a node asks again at once when the leader changed while it looked for changes of rights', async () => {
  const { clock, scheduler } = SimMachine.first(new Prng(1));
  const { known } = peopledAccess({ maxAgeMs: 1900, clock });
  let isLed = true;
  const latest = (): Promise<null> =>
    isLed ? Promise.resolve(null) : Promise.reject(new CairnError('not_leader', 'no leader'));
  const freshness = new AccessFreshness({
    known,
    clock,
    setting: { latest },
    others: () => [],
  } as unknown as AccessFreshnessOptions);
  freshness.start();
  await scheduler.runFor(1500);
  assert.equal(known.problem, null);
  isLed = false;
  await scheduler.runFor(600);
  isLed = true;
  let refusals = 0;
  for (let i = 0; i < 300; i++) {
    await scheduler.runFor(10);
    // As each request does.
    if (known.isRequired && known.problem !== null) refusals++;
  }
  freshness.close();
  assert.equal(refusals, 0);
});

/** How often a node refuses requests that can't reach the leader of the meta group, but another node. */
async function refusalsBehind(epoch: number): Promise<number> {
  const { clock, scheduler } = SimMachine.first(new Prng(1));
  const { known } = peopledAccess({ maxAgeMs: 1900, clock });
  let isLed = true;
  const latest = (): Promise<null> =>
    isLed ? Promise.resolve(null) : Promise.reject(new CairnError('not_leader', 'no leader'));
  const ask = (): Promise<object> => Promise.resolve({ epoch: known.epoch + epoch, ageMs: 500 });
  const others = (): string[] => ['n2', 'n3'];
  const freshness = new AccessFreshness({
    known,
    clock,
    setting: { latest },
    others,
    ask,
  } as unknown as AccessFreshnessOptions);
  freshness.start();
  await scheduler.runFor(1000);
  isLed = false;
  let refusals = 0;
  for (let i = 0; i < 50; i++) {
    await scheduler.runFor(100);
    if (known.isRequired && known.problem !== null) refusals++;
  }
  freshness.close();
  return refusals;
}

test('a node that can not reach the leader of the cluster map learns from others that it knows the newest rights', async () => {
  assert.equal(await refusalsBehind(0), 0);
  // The other one knows of a change that this one has not heard of.
  assert.ok((await refusalsBehind(1)) > 20);
});

test('with a short --auth-max-age, a single lost response does not make a node reject requests', async () => {
  const { clock, scheduler } = SimMachine.first(new Prng(1));
  const { known } = peopledAccess({ maxAgeMs: 1900, clock });
  let rounds = 0;
  const latest = (): Promise<null> => (++rounds === 3 ? new Promise(() => {}) : Promise.resolve(null));
  const freshness = new AccessFreshness({
    known,
    clock,
    setting: { latest },
    others: () => [],
  } as unknown as AccessFreshnessOptions);
  freshness.start();
  for (let i = 0; i < 500; i++) {
    await scheduler.runFor(10);
    assert.equal(known.problem, null);
  }
  freshness.close();
  assert.ok(rounds > 3);
});

test('once a new cluster has confirmed its first user, no node rejects requests', async () => {
  for (let seed = 1; seed <= 10; seed++) {
    const world = new StagedCluster(seed, { nodes: 3, groups: 1 });
    await world.start();
    const all = world.cluster.hosts.map(({ running }) => running!.node.access);
    const root = { name: 'root', password: 'hash', isReset: false, key: all[0]!.newKey() };
    const { pending } = await world.run(all[0]!.change('', { what: 'administrator', ...root }));
    assert.deepEqual(pending, [], `seed ${seed}`);
    for (const { known } of all) assert.equal(known.problem, null, `seed ${seed}`);
    world.cluster.stopAll();
  }
});
