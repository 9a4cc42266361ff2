// The chart is rendered by the real Helm, and installed into a real kube-apiserver that stores its objects in Cairn.
// No kubelet runs here, so no pod starts.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { parse } from 'yaml';
import type { KubeApiserver } from '../../bench/runner/kube-apiserver.ts';
import { temporaryDirectory } from '../integration/data-directory.ts';
import '../platform/backup/no-aws.ts';
import { projectRoot } from '../tidy/source-tree.ts';
import { CHART, CORE, create, helm, IMAGE, render, startApiserver, type KubeObject } from './helm-chart.ts';
import { missing } from './tool.ts';

const FEATURES =
  '--set=etcd.enabled=true,backup.target=s3://b/shop,backup.secretName=s3,backup.options={--key=plain},encryption.secretName=keys';
/** These values need custom resources, which the apiserver lacks. */
const OPERATORS = '--set=tls.issuerRef.name=ca,serviceMonitor.enabled=true,serviceMonitor.secretName=metrics';
const STATEFUL_SET = '/apis/apps/v1/namespaces/shop/statefulsets/cairn';
const skip = missing('helm');

/** Creates a pod as the controller of a StatefulSet or a Job would. */
function createPod(server: KubeApiserver, owner: KubeObject, changes: object = {}): Promise<void> {
  const { spec } = owner.spec.template;
  const claims = owner.kind === 'StatefulSet' ? [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }] : [];
  return create(server, `${CORE}/pods`, {
    metadata: { generateName: 'pod-' },
    spec: { ...spec, volumes: [...claims, ...(spec.volumes ?? [])], ...changes },
  });
}

test('the chart and its default image have the version of the package', () => {
  const { version } = JSON.parse(readFileSync(join(projectRoot(), 'package.json'), 'utf8')) as { version: string };
  const chart = parse(readFileSync(join(CHART, 'Chart.yaml'), 'utf8')) as Record<string, string>;
  assert.deepEqual([chart['version'], chart['appVersion']], [version, version]);
});

test('the chart passes helm lint', { skip }, async (t) => {
  for (const values of [[], ['--set=insecure=true'], [FEATURES, OPERATORS]]) {
    await helm(temporaryDirectory(t), 'lint', '--strict', CHART, IMAGE, ...values);
  }
});

test('bad values and release names are rejected with their cause', { skip }, async (t) => {
  const home = temporaryDirectory(t);
  for (const [values, message] of [
    ['image.repository=', /set image.repository to/],
    ['replicaCount=5', /replicaCount.* not allowed/],
    ['image.repository=registry.example:5000/cairn:1', /without a tag/],
    ['backup.target=s3://b,encryption.secretName=keys', /needs --key/],
    ['replicas=-1', /schema[^]*replicas/],
    ['replicas=null', /schema[^]*replicas/],
    ['podAnnotations.port=8081', /schema[^]*port.*string/],
    ['podLabels.app\\.kubernetes\\.io/name=db', /remove that label/],
    ['extraVolumes[0].name=data', /its own volume data/],
    ['storage.size=10GB', /schema[^]*size/],
    ['backup.target=/backups', /schema[^]*target/],
    ['tls.issuerRef.kind=Issuer', /schema[^]*issuerRef.*name/],
    ['insecure=true,tls.secretName=own', /turns off TLS/],
    ['serviceMonitor.enabled=true', /needs a token/],
  ] as const) {
    await assert.rejects(render(home, `--set=${values}`), { stderr: message });
  }
  await assert.rejects(helm(home, 'template', 'a'.repeat(47), CHART, IMAGE), /at most 52 characters/);
  await assert.rejects(helm(home, 'template', 'shop.eu', CHART, IMAGE), /has no dot/);
});

test('all rendered objects name the namespace that the addresses of the nodes contain', { skip }, async (t) => {
  for (const { kind, metadata } of await render(temporaryDirectory(t), FEATURES, OPERATORS)) {
    assert.equal(metadata.namespace, 'shop', kind);
  }
});

test('the chart in a namespace that enforces restricted', { skip: skip || missing('kube-apiserver') }, async (t) => {
  const home = temporaryDirectory(t);
  const server = await startApiserver(t, home);
  const get = async (url: string): Promise<KubeObject> => {
    const { status, body } = await server.call('GET', url);
    assert.equal(status, 200, body);
    return JSON.parse(body) as KubeObject;
  };
  const secrets = (): Promise<object[]> =>
    Promise.all(['tls', 'admin'].map(async (name) => (await get(`${CORE}/secrets/cairn-${name}`)).data));
  const upgrade = (...values: string[]): Promise<string> =>
    helm(home, 'upgrade', 'cairn', CHART, '--reuse-values', ...values);
  await helm(home, 'install', 'cairn', CHART, IMAGE);
  const [installed, generated] = [await get(STATEFUL_SET), await secrets()];

  await t.test('the pods of the nodes and of the Jobs are admitted', async () => {
    await assert.rejects(createPod(server, installed, { securityContext: {} }), /violates PodSecurity/);
    await createPod(server, installed);
    await create(server, `${CORE}/serviceaccounts`, { metadata: { name: 'cairn-secrets' } });
    for (const insecure of [false, true]) {
      const objects = await render(home, FEATURES, `--set=insecure=${insecure}`);
      const owners = objects.filter(({ kind }) => kind === 'StatefulSet' || kind === 'Job');
      assert.equal(owners.length, insecure ? 4 : 5);
      for (const owner of owners) await createPod(server, owner);
    }
  });

  await t.test('scaling changes the list of nodes, and not the pod template', async () => {
    await upgrade('--set=replicas=5');
    assert.deepEqual((await get(STATEFUL_SET)).spec, { ...installed.spec, replicas: 5 });
    const members = (await get(`${CORE}/configmaps/cairn-nodes`)).data['CAIRN_DISCOVER']!.split(',');
    assert.deepEqual(members.slice(4), ['cairn-4=cairn-4.cairn-peers.shop.svc.cluster.local:9091']);
  });

  /** Any write to the StatefulSet or to the list of nodes would change their resource versions. */
  const assertRefused = async (command: () => Promise<string>, stderr: RegExp): Promise<void> => {
    const read = (): Promise<KubeObject[]> => Promise.all([STATEFUL_SET, `${CORE}/configmaps/cairn-nodes`].map(get));
    const before = await read();
    await assert.rejects(command(), { stderr });
    assert.deepEqual(await read(), before);
  };

  await t.test('an upgrade or a rollback to fewer pods changes nothing until its hook has succeeded', async () => {
    await assertRefused(() => helm(home, 'upgrade', 'cairn', CHART, IMAGE, '--timeout=1s'), /cairn-scale-down/);
    await assertRefused(() => helm(home, 'rollback', 'cairn', '1', '--timeout=1s'), /cairn-scale-down/);
    // The release stays pending until a rollback to the deployed revision.
    await helm(home, 'rollback', 'cairn', '2', '--no-hooks');
  });

  await t.test('an upgrade with other storage changes nothing', async () => {
    await assertRefused(() => upgrade('--set=replicas=6,storage.size=10G'), /set storage.size=10Gi/);
    await assertRefused(() => upgrade('--set=replicas=6,storage.className=fast'), /className cannot change/);
    await upgrade('--set=storage.size=10240Mi');
  });

  await t.test('a paused or uninstalled cluster does not start without a pod that has a volume', async () => {
    const spec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '10Gi' } } };
    await create(server, `${CORE}/persistentvolumeclaims`, { metadata: { name: 'data-cairn-3' }, spec });
    await upgrade('--set=replicas=0', FEATURES);
    assert.equal((await get(STATEFUL_SET)).spec.replicas, 0);
    await assertRefused(() => upgrade('--set=replicas=3'), /start with replicas=5/);
    await helm(home, 'uninstall', 'cairn');
    await assert.rejects(helm(home, 'install', 'cairn', CHART, IMAGE), /start with replicas=5/);
    await helm(home, 'install', 'cairn', CHART, IMAGE, '--set=replicas=4');
    // The next tests install three pods, as is possible over the volume of a removed node.
    await upgrade('--set=replicas=3', '--no-hooks');
  });

  await t.test('an upgrade cannot turn TLS off', async () => {
    await assert.rejects(upgrade('--set=insecure=true'), /insecure cannot change/);
  });

  await t.test('the generated Secrets survive an upgrade and a new installation', async () => {
    // No controller would run the Jobs.
    await upgrade(FEATURES, '--no-hooks');
    assert.deepEqual(await secrets(), generated);
    await helm(home, 'uninstall', 'cairn');
    await helm(home, 'install', 'cairn', CHART, IMAGE);
    assert.deepEqual(await secrets(), generated);
  });
});
