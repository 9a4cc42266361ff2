import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { SplitStatus } from '../../src/base/split-json.ts';
import { until } from '../integration/data-directory.ts';
import { hasFeature, TODAY, type Build } from './builds.ts';
import { nodesOf, type Nodes } from './nodes.ts';

const PARTITIONS_OF_SIX = 16;

export type Layout = Pick<SplitStatus, 'partitions' | 'automatic'>;

export async function readLayout(nodes: Nodes): Promise<Layout> {
  const { partitions, automatic } = await nodes.ask<SplitStatus>('management', 'GET', '/cluster/split');
  return { partitions, automatic };
}

/** Resolves when the split has ended on every node. */
export async function splitInto(nodes: Nodes, partitions: number): Promise<void> {
  await nodes.ask('management', 'POST', '/cluster/split', { body: { partitions } });
  for (const node of nodes.names) {
    await until(`${node} has ${partitions} partitions`, async () => (await partitionsOf(nodes, node)) === partitions);
  }
  await until('the split has ended', async () => {
    return (await nodes.ask<SplitStatus>('management', 'GET', '/cluster/split')).split === null;
  });
}

/** Doubles the partitions, and returns the new layout. */
export async function doublePartitions(nodes: Nodes): Promise<Layout> {
  const { partitions, automatic } = await readLayout(nodes);
  await splitInto(nodes, 2 * partitions);
  return { partitions: 2 * partitions, automatic };
}

/** In release 0.5.0, a fourth node starts a split after 15 s, so the count would depend on the machine's speed. */
export async function withoutAutomaticSplits(nodes: Nodes, build: Build, work: () => Promise<void>): Promise<void> {
  if (!hasFeature(build, 'splits') || !(await readLayout(nodes)).automatic) return await work();
  await nodes.ask('management', 'POST', '/cluster/split', { body: { automatic: false } });
  await work();
  await nodes.ask('management', 'POST', '/cluster/split', { body: { automatic: true } });
}

/** No founder has `--partitions`, and the founders of today's build have chosen their count before the release starts. */
export async function foundWithMixedReleases(t: TestContext, old: Build): Promise<void> {
  const founders = ['n1', 'n2', 'n4', 'n5', 'n6'];
  const nodes = await nodesOf(t, [...founders, 'n3'].sort());
  nodes.partitions = null;
  const started = nodes.start(TODAY, founders);
  for (const node of founders) assert.equal(await partitionsOf(nodes, node), PARTITIONS_OF_SIX);
  await Promise.all([started, nodes.start(old, ['n3'])]);
  for (const node of nodes.names) assert.equal(await partitionsOf(nodes, node), PARTITIONS_OF_SIX);
  const keys = Array.from({ length: 100 }, (_, i) => `key:${i}`);
  const writer = nodes.client(TODAY, '', [nodes.endpointOf('n1')]);
  await Promise.all(keys.map((key) => writer.put(key, key)));
  for (const key of keys) {
    assert.equal((await nodes.ask<{ value: string }>('http', 'GET', `/kv/${key}`, { node: 'n3' })).value, key);
  }
}

async function partitionsOf(nodes: Nodes, node: string): Promise<number> {
  return (await nodes.ask<{ partitions: unknown[] }>('management', 'GET', '/cluster', { node })).partitions.length;
}
