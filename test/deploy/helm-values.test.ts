import assert from 'node:assert/strict';
import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { temporaryDirectory } from '../integration/data-directory.ts';
import '../platform/backup/no-aws.ts';
import { CHART, helm, IMAGE, render } from './helm-chart.ts';
import { missing } from './tool.ts';

interface Pod {
  readonly metadata: { readonly labels: Record<string, string>; readonly annotations: Record<string, string> };
  readonly spec: {
    readonly affinity: object;
    readonly priorityClassName: string;
    readonly securityContext: Record<string, unknown>;
    readonly volumes: readonly object[];
    readonly containers: readonly {
      readonly env: readonly { readonly name: string }[];
      readonly securityContext: Record<string, unknown>;
      readonly resources: { readonly limits: object };
      readonly volumeMounts: readonly object[];
    }[];
  };
}

const skip = missing('helm');

/** Returns the pod templates by the names of their owners. */
async function renderPods(t: TestContext, values: object): Promise<Map<string, Pod>> {
  const home = temporaryDirectory(t);
  const file = join(home, 'values.yaml');
  writeFileSync(file, JSON.stringify({ etcd: { enabled: true }, ...values }));
  const owners = (await render(home, '--values', file)).filter(({ kind }) => ['StatefulSet', 'Job'].includes(kind));
  return new Map(owners.map(({ metadata, spec }) => [metadata.name, spec.template as unknown as Pod]));
}

test('labels, annotations, the priority and security contexts apply to every pod', { skip }, async (t) => {
  const pods = await renderPods(t, {
    podLabels: { version: '1.10' },
    podAnnotations: { account: '0123' },
    priorityClassName: 'high',
    podSecurityContext: { runAsUser: 1000680000, runAsGroup: 0, fsGroup: null },
    securityContext: { readOnlyRootFilesystem: false },
  });
  assert.ok(pods.size >= 3);
  for (const { metadata, spec } of pods.values()) {
    assert.equal(metadata.labels['version'], '1.10');
    assert.equal(metadata.annotations['account'], '0123');
    assert.equal(spec.priorityClassName, 'high');
    const { runAsUser, runAsGroup, fsGroup, runAsNonRoot } = spec.securityContext;
    assert.deepEqual([runAsUser, runAsGroup, fsGroup, runAsNonRoot], [1000680000, 0, undefined, true]);
    const { readOnlyRootFilesystem, capabilities } = spec.containers[0]!.securityContext;
    assert.deepEqual([readOnlyRootFilesystem, capabilities], [false, { drop: ['ALL'] }]);
  }
});

test("an entry of env replaces the chart's variable", { skip }, async (t) => {
  const names = ['CAIRN_MANAGEMENT_HOST', 'CAIRN_ZONE', 'CAIRN_TLS_CA'];
  const env = names.map((name) => ({ name, value: '010' }));
  const pods = await renderPods(t, { env });
  const etcdJob = [...pods.keys()].find((name) => name.startsWith('cairn-etcd'))!;
  for (const owner of ['cairn', etcdJob]) {
    const found = pods.get(owner)!.spec.containers[0]!.env.filter(({ name }) => names.includes(name));
    assert.deepEqual(found, env);
  }
});

test('other values rename every rendered Job, which kubectl cannot change', { skip }, async (t) => {
  const backup = { target: 's3://backups/shop' };
  const before = await renderPods(t, { backup, image: { tag: 'old' } });
  const after = await renderPods(t, { backup, image: { tag: 'new' } });
  assert.equal(after.size, 5);
  const keptNames = [...after.keys()].filter((name) => before.has(name));
  assert.deepEqual(keptNames, ['cairn']);
});

test('the hooks before a rollback or a sync can run wherever the nodes can', { skip }, async (t) => {
  const name = 'app.kubernetes.io/name';
  const required = 'requiredDuringSchedulingIgnoredDuringExecution';
  const matchExpressions = [{ key: 'kubernetes.io/arch', operator: 'In', values: ['arm64'] }];
  const nodeAffinity = { [required]: { nodeSelectorTerms: [{ matchExpressions }] } };
  const onePerHost = { topologyKey: 'kubernetes.io/hostname', labelSelector: { matchLabels: { [name]: 'cairn' } } };
  const pods = await renderPods(t, {
    affinity: { nodeAffinity, podAntiAffinity: { [required]: [onePerHost] } },
    resources: { limits: { cpu: 2 } },
    podLabels: { 'sidecar.istio.io/inject': 'true' },
    podAnnotations: { 'linkerd.io/inject': 'enabled' },
  });
  const hooks = [...pods].filter(([owner]) => /scale-down|secrets/.test(owner));
  assert.equal(hooks.length, 2);
  for (const [, { metadata, spec }] of hooks) {
    assert.deepEqual(metadata.labels, { 'sidecar.istio.io/inject': 'false' });
    assert.deepEqual(metadata.annotations, { 'linkerd.io/inject': 'disabled' });
    assert.deepEqual(spec.affinity, { nodeAffinity });
    assert.deepEqual(spec.containers[0]!.resources.limits, { cpu: 2, memory: '256Mi' });
  }
  assert.equal(pods.get('cairn')!.metadata.annotations['linkerd.io/inject'], 'enabled');
});

test('the nodes mount extra volumes', { skip }, async (t) => {
  const volume = { name: 'plugins', configMap: { name: 'plugins' } };
  const mount = { name: 'plugins', mountPath: '/etc/cairn/plugins' };
  const { spec } = (await renderPods(t, { extraVolumes: [volume], extraVolumeMounts: [mount] })).get('cairn')!;
  assert.deepEqual([spec.volumes.at(-1), spec.containers[0]!.volumeMounts.at(-1)], [volume, mount]);
});

test('the values that --reuse-values lacks after release 0.3.0 keep their defaults', { skip }, async (t) => {
  const added = 'podLabels podAnnotations priorityClassName podSecurityContext securityContext extraVolumes';
  const values = Object.fromEntries([...added.split(' '), 'extraVolumeMounts'].map((name) => [name, null]));
  assert.deepEqual([...(await renderPods(t, values)).values()], [...(await renderPods(t, {})).values()]);
});

test('an image tag that YAML reads as a number never changes silently', { skip }, async (t) => {
  const home = temporaryDirectory(t);
  const file = join(home, 'values.yaml');
  const withTag = (tag: string): Promise<string> => {
    writeFileSync(file, `image: { tag: ${tag} }`);
    return helm(home, 'template', 'cairn', CHART, IMAGE, '--values', file);
  };
  assert.match(await withTag('20260301'), /cairn:20260301"/);
  assert.match(await withTag('0'), /cairn:0"/);
  assert.match(await withTag('1.0'), /WARNING.* the number 1\./);
  assert.doesNotMatch(await withTag('"1.0"'), /WARNING|cairn:1"/);
  for (const tag of ['1.10', '1234e56', '20260301120000123']) await assert.rejects(withTag(tag), /in quotes/);
});

test('a parent chart turns the chart on and off with a condition', { skip }, async (t) => {
  const home = temporaryDirectory(t);
  const parent = join(home, 'shop');
  cpSync(CHART, join(parent, 'charts/cairn'), { recursive: true });
  const dependencies = [{ name: 'cairn', version: '*', condition: 'cairn.enabled' }];
  const chart = { apiVersion: 'v2', name: 'shop', version: '1.0.0', dependencies };
  writeFileSync(join(parent, 'Chart.yaml'), JSON.stringify(chart));
  const nulls = { runAsUser: null, runAsGroup: null, fsGroup: null };
  const cairn = { image: { repository: 'cairn' }, podSecurityContext: nulls };
  writeFileSync(join(parent, 'values.yaml'), JSON.stringify({ cairn }));
  const text = await helm(home, 'template', 'shop', parent, '--set=cairn.enabled=true');
  assert.match(text, /kind: StatefulSet/);
  assert.doesNotMatch(text, /runAsUser/);
  assert.equal((await helm(home, 'template', 'shop', parent, '--set=cairn.enabled=false')).trim(), '');
});
