// A patch with a run id is interrupted at each stage of an upgrade, and must still patch each key once.
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { TODAY, type Build } from './builds.ts';
import { nodesOf } from './nodes.ts';
import { splitInto } from './partition-counts.ts';

const KEYS = 500;
const CHANGE = { prefix: 'mail:', patch: [{ op: 'add', path: '/tags/-', value: 'late' }] };

export async function continueRunAcrossUpgrade(t: TestContext, old: Build): Promise<void> {
  const nodes = await nodesOf(t, ['n1']);
  nodes.partitions = null;
  await nodes.start(old, ['n1']);
  const values = Array.from({ length: KEYS }, (_, i) => ({ put: `mail:${i}`, value: { fifth: i % 5, tags: [] } }));
  await nodes.client(old).batch(values);
  const { runId } = await nodes.client(old).patchMany({ ...CHANGE, filter: {}, dryRun: true });
  let fifths = 0;
  const patchOneMoreFifth = async (client: Build): Promise<void> => {
    const filter = { fifth: { $lt: ++fifths } };
    const { changed } = await nodes.client(client).patchMany({ ...CHANGE, filter, runId: runId! });
    const { count } = await nodes.client(client).count({ prefix: CHANGE.prefix, filter: { tags: { $size: 1 } } });
    assert.deepEqual([changed, count], [(fifths * KEYS) / 5, (fifths * KEYS) / 5]);
  };
  const restartWith = async (build: Build): Promise<void> => {
    await nodes.stop('SIGKILL');
    await nodes.start(build, ['n1']);
  };

  await patchOneMoreFifth(old);
  await restartWith(TODAY);
  await patchOneMoreFifth(TODAY);
  await restartWith(old);
  await patchOneMoreFifth(old);
  await restartWith(TODAY);
  const { code, err } = await nodes.cairn(TODAY, ['cluster', 'upgrade', '--yes']);
  assert.equal(code, 0, err);
  await patchOneMoreFifth(old);
  await splitInto(nodes, 8);
  await patchOneMoreFifth(TODAY);
}
