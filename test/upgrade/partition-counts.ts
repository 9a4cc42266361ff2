import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { SplitStatus } from '../../src/base/split-json.js';
import { until } from '../integration/data-directory.js';
import { TODAY, type Build } from './builds.js';
import type { CheckedLoad } from './checked-load.js';
import { nodesOf, type Nodes } from './nodes.js';

const EARLIER_DEFAULT = 64;

/** Doubles the partitions of a cluster that an earlier release has founded. */
export async function splitUnderLoad(nodes: Nodes, load: CheckedLoad): Promise<void> {
  const before = await nodes.ask<SplitStatus>('management', 'GET', '/cluster/split');
  assert.deepEqual([before.partitions, before.automatic], [nodes.partitions ?? EARLIER_DEFAULT, false]);
  const partitions = 2 * before.partitions;
  await nodes.ask('management', 'POST', '/cluster/split', { body: { partitions } });
  for (const node of nodes.names) {
    await until(`${node} has ${partitions} partitions`, async () => (await partitionsOf(nodes, node)) === partitions);
  }
  await load.goesOn();
}

/** No founder has `--partitions`, and the founders of today's build have chosen their count before the release starts. */
export async function foundWithMixedReleases(t: TestContext, old: Build): Promise<void> {
  const nodes = await nodesOf(t, ['n1', 'n2', 'n3']);
  nodes.partitions = null;
  const started = nodes.start(TODAY, ['n1', 'n2']);
  for (const node of ['n1', 'n2']) assert.equal(await partitionsOf(nodes, node), 1);
  await Promise.all([started, nodes.start(old, ['n3'])]);
  for (const node of nodes.names) assert.equal(await partitionsOf(nodes, node), EARLIER_DEFAULT);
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
