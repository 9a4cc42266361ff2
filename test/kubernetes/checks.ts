// The cluster id cannot reveal a second cluster, because the same list of nodes always gives the same id. So a phase
// ends by reading all acknowledged writes through every pod.

import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import type { TestContext } from 'node:test';
import type { Overview } from '../../src/cli/commands/admin/cluster/overview.ts';
import { takeReport } from './load-pod.ts';
import { eventually, type Namespace } from './namespace.ts';

/** Waits until all pods are ready members of one cluster, and no replica has to move. */
export async function untilSettled(namespace: Namespace, count: number): Promise<void> {
  const names = Array.from({ length: count }, (_, i) => `cairn-${i}`);
  await namespace.kubectl('rollout status statefulset/cairn');
  await eventually(async () => {
    const ready = (await namespace.nodePods()).filter(({ status }) => status.containerStatuses?.[0]?.ready);
    assert.equal(ready.length, count);
    const { nodes, groups } = JSON.parse(
      await namespace.kubectl('exec cairn-0 -- cairn cluster status --json'),
    ) as Overview;
    assert.deepEqual(nodes.map(({ id }) => id).sort(), names);
    for (const node of nodes) assert.ok(node.answered && node.toCome + node.toGo === 0, JSON.stringify(node));
    for (const { replicas } of groups) assert.equal(replicas.length, 3);
    assert.deepEqual(new Set(groups.flatMap(({ replicas }) => replicas)), new Set(names));
  });
}

/** Prints the totals of the phase, and asserts that no write so far is lost or has applied twice. */
export async function checkWrites(namespace: Namespace, t: TestContext): Promise<{ failures: string[] }> {
  const { writers, wrongKeys } = await takeReport(namespace, await podAddresses(namespace));
  for (const [name, { requests, httpRepeats, failures, longestPauseMs }] of Object.entries(writers)) {
    const repeats = name.startsWith('HTTP') ? `, ${httpRepeats} repeats` : '';
    t.diagnostic(
      `${name}: ${requests} requests${repeats}, ${failures.length} failed, longest pause ${longestPauseMs} ms`,
    );
    for (const failure of failures.slice(0, 3)) t.diagnostic(`  ${failure}`);
  }
  assert.deepEqual(wrongKeys, []);
  return { failures: Object.values(writers).flatMap(({ failures }) => failures) };
}

export async function assertNoCrash(namespace: Namespace): Promise<void> {
  for (const { metadata, status } of await namespace.nodePods()) {
    assert.equal(status.containerStatuses![0]!.restartCount, 0, `the container of ${metadata.name} has restarted`);
  }
}

export async function podAddresses(namespace: Namespace): Promise<string[]> {
  return (await namespace.nodePods()).map(({ status }) => status.podIP!);
}

/** A digest of the certificates and the password, so that a failed comparison prints no secret. */
export async function secretsDigest(namespace: Namespace): Promise<string> {
  const data = await namespace.kubectl('get secret cairn-tls cairn-admin -o jsonpath={.items[*].data}');
  return createHash('sha256').update(data).digest('hex');
}
