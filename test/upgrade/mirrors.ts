// A source and its mirrors are separate clusters, so no cluster version keeps their releases in step.
// Each build must follow the other, and take over from it.
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { until } from '../integration/data-directory.ts';
import { TODAY, type Build } from './builds.ts';
import { checkLeaseRevocation, enableWithLease, writeEtcdKeys } from './etcd.ts';
import { nodesOf, type Nodes } from './nodes.ts';

const NODE = ['n1'];
const PREFIX = 'item:';
const ETCD_PREFIX = '{etcd}';

export async function mirrorAcrossBuilds(t: TestContext, old: Build): Promise<void> {
  const [oldSite, newSite] = [await nodesOf(t, NODE), await nodesOf(t, NODE)];
  const [oldEdge, newEdge] = [await nodesOf(t, NODE), await nodesOf(t, NODE)];
  const [oldAddress, newAddress] = [oldSite.endpointOf('n1'), newSite.endpointOf('n1')];
  const prefixes = `${PREFIX},${ETCD_PREFIX}`;
  oldEdge.flags = newEdge.flags = ['--mirror-from', `${oldAddress},${newAddress}`, '--mirror-prefix', prefixes];
  newSite.flags = ['--standby', 'new', '--mirror-from', oldAddress];
  // Only a cluster that has data stays the source with the flags of a standby.
  await oldSite.start(old, NODE);
  await oldSite.client(old).put(`${PREFIX}first`, 1, { ttlSeconds: 3600 });
  await enableWithLease(oldSite, old);
  await writeEtcdKeys(oldSite, old, 'table:');
  await oldSite.stop('SIGTERM');
  oldSite.flags = ['--standby', 'old', '--mirror-from', newAddress];
  await oldSite.start(old, NODE);

  await t.test("today's standby and edge follow the release", async () => {
    await Promise.all([newSite.start(TODAY, NODE), newEdge.start(TODAY, NODE)]);
    await checkFollowing(oldSite, [newSite, newEdge]);
  });
  await t.test("today's standby takes over, and the release follows it as a standby and as a new edge", async () => {
    await promote(newSite);
    await oldEdge.start(old, NODE);
    await checkFollowing(newSite, [oldSite, oldEdge, newEdge]);
  });
  await t.test("the release takes over from today's build", async () => {
    await promote(oldSite);
    await checkFollowing(oldSite, [newSite, oldEdge, newEdge]);
  });
  await t.test('the source is upgraded, and mirrors of both builds go on', async () => {
    await restart(oldSite, TODAY);
    await checkFollowing(oldSite, [newSite, oldEdge, newEdge]);
  });
  await t.test('the source goes back to the release, and mirrors of both builds go on', async () => {
    await restart(oldSite, old);
    await checkFollowing(oldSite, [newSite, oldEdge, newEdge]);
  });
  await t.test('a standby and an edge of the release go on after their own upgrade', async () => {
    await promote(newSite);
    await checkFollowing(newSite, [oldSite, oldEdge]);
    await Promise.all([restart(oldSite, TODAY), restart(oldEdge, TODAY)]);
    await checkFollowing(newSite, [oldSite, oldEdge, newEdge]);
  });
  await t.test('the etcd keys and their lease have survived the promotions', async () => {
    await checkLeaseRevocation(newSite, await writeEtcdKeys(newSite, TODAY, 'log:'));
  });
}

/** The steps of "Grow a standby" in docs/operate/standby.md. The new standby has a founder of each build. */
export async function replaceStandby(t: TestContext, old: Build): Promise<void> {
  const [source, small, large] = [await nodesOf(t, NODE), await nodesOf(t, NODE), await nodesOf(t, ['n1', 'n2'])];
  const following = ['--mirror-from', source.endpointOf('n1'), '--replication-factor', '1'];
  small.partitions = large.partitions = null;
  small.flags = ['--standby', 'us', ...following];
  large.flags = ['--standby', 'us2', ...following];
  await Promise.all([source.start(old, NODE), small.start(old, NODE)]);
  await source.client(old).put(`${PREFIX}first`, 1);
  await Promise.all([large.start(TODAY, ['n1']), large.start(old, ['n2'])]);
  await checkFollowing(source, [small, large]);
  await small.stop('SIGKILL');
  const forgotten = await source.cairn(TODAY, ['mirror', 'forget', 'us']);
  assert.equal(forgotten.code, 0, forgotten.err);
  await large.start(TODAY, ['n3']);
  await until('the added node stores a partition', async () => {
    const { partitions } = await large.ask<{ partitions: { replicas: string[] }[] }>('management', 'GET', '/cluster');
    assert.equal(partitions.length, 64);
    return partitions.some(({ replicas }) => replicas.join() === 'n3');
  });
  await checkFollowing(source, [large]);
}

async function restart(nodes: Nodes, build: Build): Promise<void> {
  await nodes.stop('SIGKILL');
  await nodes.start(build, NODE);
}

/** A promotion is refused while the standby is behind, as it may be on a busy machine. */
export function promote(standby: Nodes, body: { force?: true } = {}): Promise<void> {
  return until('the standby is promoted', async () => {
    return (await standby.call('management', 'POST', '/mirror/promote', { body })).status === 200;
  });
}

/** Each mirror forwards a write, and then has the keys of the source with their revisions and expiries. */
async function checkFollowing(source: Nodes, mirrors: readonly Nodes[]): Promise<void> {
  await Promise.all(mirrors.map((mirror, i) => mirror.ask('http', 'PUT', `/kv/${PREFIX}${i}`, { body: { value: i } })));
  const expected = await itemsOf(source, 'linearizable');
  assert.ok(expected.length > mirrors.length);
  for (const [i, mirror] of mirrors.entries()) {
    await until(`mirror ${i} has the keys of the source`, async () =>
      isDeepStrictEqual(await itemsOf(mirror, 'stale'), expected),
    );
  }
}

async function itemsOf(nodes: Nodes, consistency: string): Promise<unknown[]> {
  const path = `/kv/range?prefix=${encodeURIComponent(PREFIX)}&consistency=${consistency}`;
  return (await nodes.ask<{ items: unknown[] }>('http', 'GET', path)).items;
}
