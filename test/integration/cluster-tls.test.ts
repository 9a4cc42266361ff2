import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test, type TestContext } from 'node:test';
import { CairnClient } from '../../src/client/index.ts';
import { runCli } from '../cli/run-cli.ts';
import { CertificateFolder } from './certificate-folder.ts';
import { Cluster, NODES } from './cluster-processes.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';
import { failingServer } from './server-process.ts';

const PAUSE_MS = 20;

/** Writes all the time through all nodes. `failed`: requests that got no answer, or a wrong one. */
class Load {
  readonly failed: string[] = [];
  written = 0;
  #isOver = false;
  readonly #writers: readonly Promise<void>[];

  constructor(cluster: Cluster) {
    this.#writers = cluster.names.map(async (name) => {
      for (let i = 0; !this.#isOver; i++) {
        const answer = await cluster.call(name, 'PUT', `/api/v1/kv/${name}:${i % 10}`, '{"value":1}').catch(String);
        if (typeof answer === 'string') this.failed.push(answer);
        else if (answer.status !== 200) this.failed.push(`${answer.status} ${answer.body}`);
        else this.written++;
        await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
      }
    });
  }

  async end(): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.#writers);
  }
}

test('a cluster changes over to TLS node by node, and takes new certificates while it serves', async (t) => {
  const cluster = await Cluster.start(temporaryDirectory(t));
  afterwards(t, () => cluster.stopAll());
  await cluster.whole();
  const certificates = await CertificateFolder.make(t, cluster.host);
  cluster.secureAgent = certificates.agent();
  for (const peerTls of ['optional', 'required']) {
    for (const name of NODES) {
      await cluster.stopNode(name, 'SIGTERM');
      await cluster.startNode(name, certificates.of(name, peerTls));
      await cluster.whole();
    }
  }

  await t.test('clients reach it with the authority, and not without', async () => {
    const endpoints = NODES.map((name) => cluster.endpoint(name));
    const client = new CairnClient({ endpoints, tls: { ca: readFileSync(certificates.file('ca.crt')) } });
    await client.put('a', 1);
    assert.equal((await client.get('a'))?.value, 1);
    await client.close();
    const stranger = new CairnClient({ endpoints, tls: true, deadlineMs: 2000 });
    await assert.rejects(stranger.get('a'), /certificate/);
    await stranger.close();
    const flags = ['--endpoints', endpoints[0]!];
    const read = await runCli(['get', 'a', '-o', 'raw', ...flags, '--tls-ca', certificates.file('ca.crt')]);
    assert.deepEqual([read.code, read.out], [0, '1\n'], read.err);
    const refused = await runCli(['get', 'a', ...flags]);
    assert.match(refused.err, /--tls-ca/);
  });

  await t.test('no request is lost while certificates are replaced', async () => {
    const load = new Load(cluster);
    for (const name of NODES) await certificates.run('renew', `node-${name}`);
    for (const { lines } of cluster.servers.values()) {
      await until('it is in use', () => lines.some((line) => line.includes('a new certificate is in use')));
    }
    const written = load.written;
    await until('writes go on', () => load.written > written + 50);
    await load.end();
    assert.deepEqual(load.failed, []);
    for (const name of NODES) {
      const metrics = await cluster.call(name, 'GET', '/api/v1/kv/a');
      assert.equal(metrics.status, 200);
    }
  });

  await t.test('a node takes part only with a certificate of its own, signed by the authority of the cluster', (u) =>
    tryWrongCertificates(u, cluster, certificates),
  );
});

async function tryWrongCertificates(t: TestContext, cluster: Cluster, certificates: CertificateFolder): Promise<void> {
  const foreign = await CertificateFolder.make(t, cluster.host, ['n3']);
  await cluster.stopNode('n3', 'SIGTERM');

  for (const [what, settings] of [
    ['no certificate', {}],
    ['one of another authority', foreign.of('n3')],
  ] as const) {
    await t.test(`with ${what}, it reaches nobody, and the others do without it`, async () => {
      const said = cluster.servers.get('n1')!.lines.length;
      await cluster.startNode('n3', settings);
      const [first, last] = ['n1', 'n3'].map((name) => cluster.servers.get(name)!.lines);
      await until('the others refuse it', () => first!.slice(said).some((line) => line.includes('no TLS connection')));
      assert.ok(!last!.some((line) => line.includes('peer connected')), last!.join('\n'));
      const answer = await cluster.call('n1', 'PUT', '/api/v1/kv/a', '{"value":1}');
      assert.equal(answer.status, 200, answer.body);
      await cluster.stopNode('n3', 'SIGKILL');
    });
  }

  await t.test('with that of another node, it does not start', async () => {
    const other = Object.entries(certificates.of('n1')).flatMap(([name, value]) => [
      `--${name.slice('CAIRN_'.length).toLowerCase().replace('_', '-')}`,
      value,
    ]);
    const { code, stderr } = await failingServer([
      '--data-dir',
      cluster.directory('n3'),
      ...cluster.flags('n3'),
      ...other,
    ]);
    assert.equal(code, 1);
    assert.match(stderr, /expected a certificate for node n3, found one for n1/);
  });

  await cluster.startNode('n3', certificates.of('n3'));
  await cluster.whole();
}
