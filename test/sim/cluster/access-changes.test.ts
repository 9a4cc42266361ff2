import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import type { Access, Stored } from '../../../src/database/access/access.ts';
import { plantMutations } from '../../../src/base/mutations.ts';
import { put } from '../../../sim/writing.ts';
import { flagsOf } from '../../../sim/cluster/features/features.ts';
import { changesAccess, runCluster } from '../../../sim/cluster/run.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

afterEach(() => plantMutations([]));

/**
 * In 13 and 58, strangers could read on. In 74, a watch whose rights ended kept its node busy for ever. In
 * 30033, a node that had restarted wanted tokens for forwarded calls, although authentication was off again.
 * In 55071, one that had restarted let strangers in.
 */
const BROKEN_BEFORE = [13, 58, 74, 30033, 55071];

test('Rule rights-have-bounded-staleness: users keep to their rights while these change under faults', async () => {
  let refused = 0;
  for (const seed of BROKEN_BEFORE) {
    assert.ok(changesAccess(seed), `the rights change in seed ${seed}`);
    const { failure, reached, features } = await runCluster({ seed, features: { queries: false } });
    assert.equal(failure?.message, undefined, `npm run sim -- --replay ${seed} ${flagsOf(features)}`);
    refused += reached.get('calls refused for missing rights');
  }
  assert.ok(refused > 0);
});

function accessOf(host: Host): Access {
  return host.running!.node.access;
}

/** Makes the first user. Requests need no token yet. */
function addRoot(access: Access): Promise<Stored> {
  const root = { name: 'root', password: 'hash', isReset: false, key: access.newKey() };
  return access.change('', { what: 'administrator', ...root });
}

/** A cluster with users. One node, `away`, was down when these were made, and runs again without hearing the others. */
async function withNodeAway(seed: number): Promise<{
  readonly world: StagedCluster;
  readonly away: Host;
  readonly enable: () => Promise<Stored>;
}> {
  const world = new StagedCluster(seed, { nodes: 3, groups: 1 });
  await world.start();
  const [first, , away] = world.cluster.hosts as [Host, Host, Host];
  await world.until('the node knows all', () => {
    const { meta } = away.running!.node.host;
    return meta.appliedIndex === meta.raft.lastIndex;
  });
  await world.scheduler.runFor(1000);
  world.cluster.kill(away, 'exit');
  await world.run(addRoot(accessOf(first)));
  world.cutOff(away);
  await world.run(world.cluster.start(away));
  await world.scheduler.runFor(1000);
  return { world, away, enable: () => world.run(accessOf(first).change('', { what: 'enabled', isEnabled: true })) };
}

test('authentication is turned on when every node knows the users, so that none lets strangers in', async () => {
  const { world, away, enable } = await withNodeAway(1);
  const refusal = (): string | undefined => accessOf(away).known.strangerRefusal()?.code;
  assert.equal(refusal(), undefined, 'alone, a node without users can still be read');
  await assert.rejects(enable(), { code: 'access_refused', message: /n3/ });
  assert.ok(!accessOf(world.host('n1')).known.isEnabled);
  world.cluster.network.healAll();
  await world.until('the node knows the users', () => accessOf(away).known.hasUsers);
  await enable();

  // From now on it refuses what it can't check, also after a restart.
  await world.until('it refuses strangers', () => refusal() === 'unauthenticated');
  world.cluster.kill(away, 'exit');
  world.cutOff(away);
  await world.run(world.cluster.start(away));
  await world.scheduler.runFor(1000);
  assert.equal(refusal(), 'unavailable');
  world.cluster.stopAll();
});

/**
 * A client without a token writes through a node that has not heard that authentication was turned on. Resolves with
 * the answer. Another node leads the partition, and has heard of it.
 */
async function answerToStranger(seed: number): Promise<string> {
  const world = new StagedCluster(seed, { nodes: 3, groups: 1 });
  await world.start();
  const { hosts } = world.cluster;
  await world.run(addRoot(accessOf(hosts[0]!)));
  await world.until('all nodes know that nobody needs a token', () => {
    return hosts.every((host) => accessOf(host).known.hasUsers && !accessOf(host).known.isRequired);
  });
  const { behind, between } = await world.leaveOneBehind();
  await world.run(between.running!.node.membership.lead(0, between.name));
  await world.run(accessOf(between).change('', { what: 'enabled', isEnabled: true }));
  assert.deepEqual([accessOf(between).known.isEnabled, accessOf(behind).known.isRequired], [true, false]);
  const answer = await world.run(world.put(behind, 'key', 'value'));
  world.cluster.stopAll();
  return answer;
}

test('a node checks the rights of a write that another node forwards without knowing the newest rights', async () => {
  assert.equal(await answerToStranger(2), 'unauthenticated');
});

test('a partition takes writes through other nodes while its leader can not hear of a change of rights', async () => {
  const world = new StagedCluster(3, { nodes: 3, groups: 6 });
  world.cluster.authMaxAgeMs = 3000;
  await world.start();
  const { hosts } = world.cluster;
  await world.run(addRoot(accessOf(hosts[0]!)));
  await world.run(accessOf(hosts[0]!).change('', { what: 'enabled', isEnabled: true }));
  await world.until('all nodes want tokens', () => hosts.every((host) => accessOf(host).known.isEnabled));
  await world.until('each node leads partitions', () => {
    return hosts.every((host) => world.groupsOf(host).some(({ isServing }) => isServing));
  });
  const { behind, between } = await world.leaveOneBehind();
  const led = world.groupsOf(behind).find(({ isServing }) => isServing)!;
  await world.run(accessOf(between).change('root', { what: 'role', role: { name: 'new', allow: [] } }));
  await world.until('the leader refuses its own clients', () => accessOf(behind).known.problem !== null);
  assert.ok(led.isServing);
  const service = accessOf(between).known.ofUser('root').over(between.running!.node.service);
  assert.equal((await world.run(put(service, world.keysOf(led.partition, 1)[0]!, '1'))).code, 'ok');
  world.cluster.stopAll();
});

test('a node whose clock is a day ahead still takes the tokens of others', async () => {
  const world = new StagedCluster(4, { nodes: 3, groups: 1 });
  await world.start();
  const { hosts } = world.cluster;
  const [first, wrong] = hosts as [Host, Host];
  await world.run(addRoot(accessOf(first)));
  await world.until('all nodes know the user', () => hosts.every((host) => accessOf(host).known.hasUsers));
  const { known } = accessOf(first);
  const token = known.tokenFor('root', 'l-1', known.nowMs + 3_600_000);
  wrong.machine.clock.jumpWall(86_400_000);
  await world.scheduler.runFor(3000);
  assert.equal(accessOf(wrong).known.identify(token).refusal(), null);
  world.cluster.stopAll();
});
