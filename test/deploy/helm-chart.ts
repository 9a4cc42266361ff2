import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { promisify } from 'node:util';
import { parseAllDocuments } from 'yaml';
import { KubeApiserver } from '../../bench/runner/kube-apiserver.ts';
import { runCli } from '../cli/run-cli.ts';
import { afterwards, until } from '../integration/data-directory.ts';
import { startInProcess } from '../integration/node-in-process.ts';
import { projectRoot } from '../tidy/source-tree.ts';

export interface KubeObject {
  readonly kind: string;
  readonly metadata: { readonly name: string; readonly namespace: string };
  readonly data: Readonly<Record<string, string>>;
  readonly spec: { readonly replicas: number; readonly template: { readonly spec: { readonly volumes?: object[] } } };
}

export const CHART = join(projectRoot(), 'deploy/helm/cairn');
export const IMAGE = '--set=image.repository=registry.example/cairn';
export const CORE = '/api/v1/namespaces/shop';

/** Helm gets `home` as its home and none of the developer's variables, so it cannot reach the developer's cluster. */
export async function helm(home: string, ...words: readonly string[]): Promise<string> {
  const env = { PATH: process.env['PATH'], HOME: home, KUBECONFIG: join(home, 'kubeconfig') };
  return (await promisify(execFile)('helm', [...words, '--namespace=shop'], { env })).stdout;
}

export async function render(home: string, ...values: readonly string[]): Promise<KubeObject[]> {
  const text = await helm(home, 'template', 'cairn', CHART, IMAGE, ...values);
  return parseAllDocuments(text, { version: '1.1' }).map((document) => document.toJS() as KubeObject);
}

/** Creates the restricted namespace `shop`, and writes the kubeconfig into `home`. */
export async function startApiserver(t: TestContext, home: string): Promise<KubeApiserver> {
  const node = await startInProcess(join(home, 'data'), ['--etcd-port', '0', '--partitions', '1']);
  afterwards(t, () => node.stop());
  await until('the node is ready', () => node.isReady);
  const enabled = await runCli(['etcd', 'enable', '--management', `127.0.0.1:${node.managementPort}`]);
  assert.equal(enabled.code, 0, enabled.err);
  const server = await KubeApiserver.start(home, { endpoints: [`http://127.0.0.1:${node.etcdPort}`] });
  process.once('exit', () => void server.stop());
  afterwards(t, () => server.stop());
  const cluster = { server: `https://127.0.0.1:${server.port}`, 'certificate-authority': server.caFile };
  const config = {
    clusters: [{ name: 'test', cluster }],
    users: [{ name: 'test', user: { token: server.token } }],
    contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
    'current-context': 'test',
  };
  writeFileSync(join(home, 'kubeconfig'), JSON.stringify(config), { mode: 0o600 });
  const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' };
  await create(server, '/api/v1/namespaces', { metadata: { name: 'shop', labels } });
  await create(server, `${CORE}/serviceaccounts`, { metadata: { name: 'default' } });
  return server;
}

export async function create(server: KubeApiserver, url: string, object: object): Promise<void> {
  const { status, body } = await server.call('POST', `${url}?fieldValidation=Strict`, object);
  assert.equal(status, 201, body);
}
