import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { NodeState } from '../../../../src/replication/cluster/members/cluster-map.ts';
import type { Membership } from '../../../../src/replication/cluster/members/membership.ts';
import { at, NodeWorld } from '../../../server/node/node-world.ts';

class Cluster extends NodeWorld {
  static async of(t: TestContext, joiners: readonly string[]): Promise<Cluster> {
    const cluster = new Cluster(t);
    await cluster.start('n1');
    for (const name of joiners) await cluster.join(name, 'n1');
    return cluster;
  }

  /** n2 stays in all tests. */
  get membership(): Membership {
    return this.nodes.get('n2')!.membership;
  }

  async join(name: string, through = 'n2'): Promise<void> {
    await this.start(name, { join: [at(through)], deadAfterMs: 20_000 });
    await this.scheduler.runFor(10_000);
  }

  async setState(nodeId: string, state: NodeState): Promise<void> {
    await this.run(this.membership.request({ kind: 'state', nodeId, state }));
    await this.scheduler.runFor(10_000);
  }

  accept(copies: number): Promise<void> {
    return this.run(this.membership.acceptCopies(copies));
  }

  get missing(): number {
    return this.membership.redundancy!.missingCopies;
  }
}

test('a single node that has moved misses no copy once that is accepted, also after a restart', async (t) => {
  const cluster = await Cluster.of(t, ['n2']);
  await cluster.setState('n1', 'leaving');
  assert.equal(cluster.missing, 2);
  await cluster.accept(1);
  assert.equal(cluster.missing, 0);
  await cluster.join('n2', 'n1');
  assert.deepEqual(cluster.membership.redundancy, {
    replicationFactor: 3,
    acceptedCopies: 1,
    copies: 1,
    missingCopies: 0,
  });
});

test('accepting the replication factor withdraws an acceptance', async (t) => {
  const cluster = await Cluster.of(t, ['n2']);
  await cluster.accept(2);
  await cluster.accept(3);
  assert.deepEqual(cluster.membership.redundancy, { replicationFactor: 3, copies: 2, missingCopies: 1 });
});

test('a copy that is lost after an acceptance is missing, and cannot be accepted while its node is a member', async (t) => {
  const cluster = await Cluster.of(t, ['n2']);
  await cluster.accept(2);
  assert.equal(cluster.missing, 0);
  await assert.rejects(cluster.accept(1), { code: 'membership_refused' });
  cluster.kill('n1');
  await cluster.until(() => cluster.missing === 1);
});

test('an acceptance outlasts the removal of a drained node, but not the growth of the cluster', async (t) => {
  const cluster = await Cluster.of(t, ['n2', 'n3']);
  await cluster.setState('n1', 'draining');
  await cluster.accept(2);
  await cluster.setState('n1', 'leaving');
  assert.equal(cluster.missing, 0);
  await cluster.join('n4');
  await cluster.setState('n4', 'leaving');
  assert.equal(cluster.missing, 1);
});

test('only a whole number from 1 to the replication factor can be accepted', async (t) => {
  const cluster = await Cluster.of(t, ['n2']);
  for (const copies of [0, 2.5, 4]) await assert.rejects(cluster.accept(copies), { code: 'invalid_request' });
});
