import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { parse } from 'yaml';
import { temporaryDirectory } from '../integration/data-directory.ts';
import '../platform/backup/no-aws.ts';
import { CHART, render, type KubeObject } from './helm-chart.ts';
import { missing } from './tool.ts';

const skip = missing('helm');

/** Another value for each value of the chart that is not simply a text. */
const CHANGES: Readonly<Record<string, unknown>> = {
  'image.pullSecrets': ['pull'],
  replicas: 5,
  'storage.size': '20Gi',
  'resources.requests.cpu': '1',
  'resources.limits.memory': '4Gi',
  insecure: true,
  'tls.issuerRef': { name: 'ca' },
  'backup.target': 's3://backups/other',
  'backup.options': ['--keep=30d'],
  'etcd.enabled': true,
  'serviceMonitor.enabled': false,
  'serviceMonitor.labels': { a: 'b' },
  env: [{ name: 'A', value: 'b' }],
  extraVolumes: [{ name: 'extra', emptyDir: {} }],
  extraVolumeMounts: [{ name: 'extra', mountPath: '/extra' }],
  podSecurityContext: { runAsUser: 2000 },
  securityContext: { readOnlyRootFilesystem: false },
  podAnnotations: { a: 'b' },
  podLabels: { a: 'b' },
  nodeSelector: { a: 'b' },
  tolerations: [{ operator: 'Exists' }],
  affinity: { nodeAffinity: {} },
};
/** The ServiceMonitor's other values have no effect while it is off. */
const BASE = {
  serviceMonitor: { enabled: true, secretName: 'metrics' },
};

function valueNames(values: object): string[] {
  return Object.entries(values).flatMap(([name, value]: [string, unknown]) => {
    const inner = typeof value === 'object' ? valueNames(value ?? {}) : [];
    return inner.length === 0 ? [name] : inner.map((each) => `${name}.${each}`);
  });
}

/** Returns what Argo CD compares with the cluster. */
function withoutHooks(objects: readonly KubeObject[]): KubeObject[] {
  return objects.filter(({ metadata }) => !JSON.stringify(metadata).includes('"helm.sh/hook"'));
}

test('each value changes an object that is not a hook, so that Argo CD syncs', { skip }, async (t) => {
  const home = temporaryDirectory(t);
  const file = join(home, 'base.yaml');
  writeFileSync(file, JSON.stringify(BASE));
  const compared = async (...words: string[]): Promise<KubeObject[]> =>
    withoutHooks(await render(home, '--values', file, ...words));
  const target = '--set=backup.target=s3://backups/shop';
  const [plain, withTarget] = [await compared(), await compared(target)];
  assert.deepEqual(await compared(target), withTarget);
  const names = valueNames(parse(readFileSync(join(CHART, 'values.yaml'), 'utf8')) as object);
  assert.deepEqual(
    Object.keys(CHANGES).filter((name) => !names.includes(name)),
    [],
  );
  const unseen = [];
  for (const name of names) {
    const change = name in CHANGES ? `--set-json=${name}=${JSON.stringify(CHANGES[name])}` : `--set=${name}=other`;
    const [before, after] =
      name === 'backup.options' ? [withTarget, await compared(target, change)] : [plain, await compared(change)];
    if (isDeepStrictEqual(after, before)) unseen.push(name);
  }
  assert.deepEqual(unseen, []);
});

test('another backup target restarts no pod', { skip }, async (t) => {
  const home = temporaryDirectory(t);
  const specWith = async (target: string): Promise<object> =>
    (await render(home, `--set=backup.target=${target}`)).find(({ kind }) => kind === 'StatefulSet')!.spec;
  assert.deepEqual(await specWith('s3://backups/shop'), await specWith(''));
});

for (const [insecure, http, stream] of [
  [false, 'https', 'tls'],
  [true, 'http', 'tcp'],
] as const) {
  test(`with insecure=${insecure}, each port of each Service declares its protocol`, { skip }, async (t) => {
    const objects = await render(temporaryDirectory(t), `--set=insecure=${insecure},etcd.enabled=true`);
    const services = objects
      .filter(({ kind }) => kind === 'Service')
      .map(({ metadata, spec }) => {
        const { ports } = spec as unknown as { ports: { name: string; appProtocol: string }[] };
        return [metadata.name, Object.fromEntries(ports.map(({ name, appProtocol }) => [name, appProtocol]))];
      });
    assert.deepEqual(Object.fromEntries(services), {
      cairn: { http, management: http, client: stream, etcd: stream },
      'cairn-peers': { peer: stream, management: http },
    });
  });
}
