// No kubelet runs here, so the test runs the command of the Job itself, against a real kube-apiserver.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { copyFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import type { KubeApiserver } from '../../bench/runner/kube-apiserver.ts';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { projectRoot } from '../tidy/source-tree.ts';
import { CHART, CORE, helm, IMAGE, render, startApiserver, type KubeObject } from './helm-chart.ts';
import { missing } from './tool.ts';

interface PodSpec {
  readonly containers: readonly { readonly command: readonly string[]; readonly args: readonly string[] }[];
}

const ADMIN = `${CORE}/secrets/cairn-admin`;
const TLS = `${CORE}/secrets/cairn-tls`;
const NEW_DOMAIN = '--set=clusterDomain=corp.example';
const skip = missing('helm');

async function renderHooks(home: string, ...values: string[]): Promise<KubeObject[]> {
  return (await render(home, ...values)).filter(({ metadata }) => metadata.name.startsWith('cairn-secrets'));
}

/** `home` takes the place of the service account's folder. */
async function runJob(server: KubeApiserver, home: string, ...values: string[]): Promise<void> {
  const job = (await renderHooks(home, ...values)).find(({ kind }) => kind === 'Job')!;
  const { command, args } = (job.spec.template.spec as PodSpec).containers[0]!;
  const cli = join(projectRoot(), 'dist/src/cli/cairn.js');
  writeFileSync(join(home, 'cairn'), `#!/bin/sh\nexec '${process.execPath}' '${cli}' "$@"\n`, { mode: 0o755 });
  writeFileSync(join(home, 'token'), server.token);
  copyFileSync(server.caFile, join(home, 'ca.crt'));
  const address = { KUBERNETES_SERVICE_HOST: '127.0.0.1', KUBERNETES_SERVICE_PORT: String(server.port) };
  const env = { PATH: home, HOME: home, ...address };
  await promisify(execFile)(process.execPath, [...command.slice(1), args[0]!, home], { env });
}

test('two renderings are equal, and contain no Secret', { skip }, async (t) => {
  const home = temporaryDirectory(t);
  const objects = await render(home);
  assert.deepEqual(await render(home), objects);
  assert.ok(objects.every(({ kind }) => kind !== 'Secret'));
});

test('the Job has rights only to the Secrets that the chart generates', { skip }, async (t) => {
  const home = temporaryDirectory(t);
  const role = (await renderHooks(home, '--set=tls.secretName=own')).find(({ kind }) => kind === 'Role');
  assert.match(JSON.stringify(role), /"resourceNames":\["cairn-admin"\]/);
  for (const values of ['insecure=true', 'tls.issuerRef.name=ca,admin.secretName=own']) {
    assert.deepEqual(await renderHooks(home, `--set=${values}`), []);
  }
});

test('the generated Secrets in a cluster', { skip: skip || missing('kube-apiserver') }, async (t) => {
  const home = temporaryDirectory(t);
  const server = await startApiserver(t, home);
  const call = async (method: string, url: string, object?: object): Promise<KubeObject> => {
    const { status, body } = await server.call(method, url, object);
    assert.equal(status, 200, body);
    return JSON.parse(body) as KubeObject;
  };
  const secrets = (): Promise<object[]> => Promise.all([ADMIN, TLS].map(async (url) => (await call('GET', url)).data));
  const certifies = async (host: string): Promise<boolean> =>
    new X509Certificate(atob((await call('GET', TLS)).data['tls.crt']!)).checkHost(host) !== undefined;
  const upgrade = (...values: string[]): Promise<string> => helm(home, 'upgrade', 'cairn', CHART, IMAGE, ...values);
  await helm(home, 'install', 'cairn', CHART, IMAGE);

  await t.test('a rollback keeps a changed password', async () => {
    await call('PATCH', ADMIN, { data: { password: btoa('the second password') } });
    const changed = await secrets();
    await upgrade('--set=image.tag=broken');
    await helm(home, 'rollback', 'cairn', '1', '--no-hooks');
    assert.deepEqual(await secrets(), changed);
  });

  await t.test('the Job of a failed hook is deleted', async () => {
    await assert.rejects(upgrade('--set=etcd.enabled=true', '--timeout=1s'), { stderr: /post-upgrade/ });
    assert.equal((await server.call('GET', '/apis/batch/v1/namespaces/shop/jobs/cairn-etcd')).status, 404);
  });

  await t.test('a new domain is refused until the certificate is deleted', async () => {
    for (const domain of [NEW_DOMAIN, '--set=clusterDomain=cluster']) {
      await assert.rejects(upgrade(domain), { stderr: /delete secret cairn-tls/ });
    }
    await call('DELETE', TLS);
    await upgrade(NEW_DOMAIN);
    assert.ok(await certifies('cairn.shop.svc.corp.example'));
    // Without the list of nodes, only the certificate shows that the domain is the same.
    await call('DELETE', `${CORE}/configmaps/cairn-nodes`);
    await upgrade(NEW_DOMAIN);
  });

  await t.test('an upgrade that could delete the password is refused', async () => {
    await call('PATCH', ADMIN, { metadata: { annotations: null } });
    await assert.rejects(upgrade(NEW_DOMAIN), { stderr: /annotate secret cairn-admin/ });
  });

  await t.test('the Job keeps existing Secrets, protects them from pruning, and reports a wrong domain', async () => {
    const before = await secrets();
    await runJob(server, home, NEW_DOMAIN);
    await assert.rejects(runJob(server, home), { stderr: /delete secret cairn-tls/ });
    assert.deepEqual(await secrets(), before);
    assert.match(JSON.stringify((await call('GET', ADMIN)).metadata), /Prune=false/);
  });

  await t.test('the Job creates missing Secrets', async () => {
    for (const url of [ADMIN, TLS]) await call('DELETE', url);
    await runJob(server, home);
    assert.match(atob((await call('GET', ADMIN)).data['password']!), /^\w{32}$/);
    assert.ok(await certifies('nodes.cairn.invalid'));
    assert.ok(await certifies('cairn-0.cairn-peers.shop.svc.cluster.local'));
  });
});
