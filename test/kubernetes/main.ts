// `npm run test:kubernetes -- CONTEXT REPOSITORY:TAG` runs the commands of docs/operate/kubernetes.md in a real
// Kubernetes cluster, while a pod writes (load.ts). The test works in a new namespace. It deletes the namespace after a
// success, and keeps the namespace for inspection after a failure.
//
// The cluster id cannot reveal a second cluster, because the same list of nodes always gives the same id. So each phase
// ends by reading all acknowledged writes through every pod.

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { Overview } from '../../src/cli/commands/admin/cluster/overview.js';
import { startLoad, takeReport } from './load-pod.js';
import { eventually, Namespace } from './namespace.js';

const [context = '', image = '', ...surplus] = process.argv.slice(2);
const [, repository, tag] = /^([^@]+):([\w.-]+)$/.exec(image) ?? [];
if (context === '' || tag === undefined || surplus.length > 0) {
  process.stderr.write('expected a kube context and an image: npm run test:kubernetes -- CONTEXT REPOSITORY:TAG\n');
  process.exit(2);
}
const namespace = new Namespace(context);
let hasFailed = false;

phase('the first start forms a cluster although a name resolves late', async (t) => {
  const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' };
  await namespace.create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: namespace.name, labels } });
  // The quota delays the third pod, and so its name, until cairn-0 has failed to resolve a name.
  await namespace.kubectl('create quota two-pods --hard=pods=2');
  const values = `image.repository=${repository},image.tag=${tag},resources.requests.cpu=10m`;
  await namespace.helm('install cairn deploy/helm/cairn --set-string', values);
  await namespace.untilLogged('cairn-0', /ENOTFOUND|EAI_AGAIN/);
  await namespace.kubectl('delete quota two-pods');
  await untilSettled(3);
  await assertNoCrash();
  await namespace.kubectl('exec cairn-0 -- cairn put user:1', '{"name":"Ann"}');
  assert.match(await namespace.kubectl('exec cairn-1 -- cairn get user:1'), /"Ann"/);

  await namespace.kubectl('exec cairn-0 -- cairn role set shop --read user: --write user:');
  await namespace.kubectl('exec cairn-0 -- cairn user set shop --roles shop');
  const token = await namespace.kubectl('exec cairn-0 -- cairn token create --user shop --ttl 366d');
  const ca = await namespace.kubectl('get secret cairn-tls -o jsonpath={.data.ca\\.crt}');
  await startLoad(namespace, image, token, Buffer.from(ca, 'base64').toString());
  await checkWrites(t);
});

phase('a rolling restart fails no request', async (t) => {
  await namespace.kubectl('rollout restart statefulset/cairn');
  await untilSettled(3);
  assert.deepEqual((await checkWrites(t)).failures, []);
  await assertNoCrash();
});

phase('two more pods join and receive data', async (t) => {
  await namespace.helm('upgrade cairn deploy/helm/cairn --reuse-values --set replicas=5');
  await untilSettled(5);
  await checkWrites(t);
  await assertNoCrash();
});

phase('two pods are removed', async (t) => {
  await namespace.kubectl('exec cairn-0 -- cairn node remove cairn-3 cairn-4');
  await namespace.helm('upgrade cairn deploy/helm/cairn --reuse-values --set replicas=3');
  await namespace.kubectl('delete pvc data-cairn-3 data-cairn-4');
  await untilSettled(3);
  await checkWrites(t);
});

phase('a pod that has lost its volume names the command that lets it join again', async (t) => {
  await namespace.kubectl('delete pvc/data-cairn-0 pod/cairn-0');
  await namespace.untilLogged('cairn-0', /cairn node remove cairn-0/);
  const [empty] = await namespace.nodePods();
  assert.equal(empty!.status.containerStatuses![0]!.ready, false);
  await namespace.kubectl('exec cairn-1 -- cairn node remove cairn-0');
  await untilSettled(3);
  await checkWrites(t);
});

phase('the cluster returns after all addresses have changed at once', async (t) => {
  const before = await podAddresses();
  await namespace.kubectl('delete pod cairn-0 cairn-1 cairn-2');
  await untilSettled(3);
  for (const [i, address] of (await podAddresses()).entries()) assert.notEqual(address, before[i]);
  await checkWrites(t);
  await assertNoCrash();
});

phase('the namespace is deleted', async () => {
  await namespace.kubectl(`delete namespace ${namespace.name}`);
});

/** Each phase builds on the phases before it, so a failure skips the rest. */
function phase(title: string, run: (t: TestContext) => Promise<void>): void {
  void test(title, async (t) => {
    if (hasFailed) return t.skip('an earlier phase has failed');
    try {
      await run(t);
    } catch (error) {
      hasFailed = true;
      t.diagnostic(`to clean up, run: kubectl --context ${context} delete namespace ${namespace.name}`);
      throw error;
    }
  });
}

/** Waits until all pods are ready members of one cluster, and no replica has to move. */
async function untilSettled(count: number): Promise<void> {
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
async function checkWrites(t: TestContext): Promise<{ failures: string[] }> {
  const { writers, wrongKeys } = await takeReport(namespace, await podAddresses());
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

async function assertNoCrash(): Promise<void> {
  for (const { metadata, status } of await namespace.nodePods()) {
    assert.equal(status.containerStatuses![0]!.restartCount, 0, `the container of ${metadata.name} has restarted`);
  }
}

async function podAddresses(): Promise<string[]> {
  return (await namespace.nodePods()).map(({ status }) => status.podIP!);
}
