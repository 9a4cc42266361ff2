import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from 'node:tls';
import { promisify } from 'node:util';
import { Loopback } from '../../bench/runner/loopback.ts';
import { CairnClient } from '../../src/client/index.ts';
import { NodeNetwork } from '../../src/platform/network/node-network.ts';
import { CAIRN } from '../cli/built-command.ts';
import { runCli } from '../cli/run-cli.ts';
import { CertificateFolder } from './certificate-folder.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';
import { PUBLIC_NAME, PUBLIC_ROOT, writePublicCertificate } from './public-authority.ts';
import { failingServer, startServer, type ServerProcess } from './server-process.ts';

const TRUST = { ca: PUBLIC_ROOT, serverName: PUBLIC_NAME };

/** Of the certificates at the ports for clients, each checked against the root alone. */
function shownBy({ host, httpPort, managementPort, clientPort }: ServerProcess): Promise<string[]> {
  return Promise.all(
    [httpPort, managementPort, clientPort].map(async (port) => {
      const socket = connect({ host, port, ca: PUBLIC_ROOT, servername: PUBLIC_NAME });
      await once(socket, 'secureConnect');
      const { serialNumber } = socket.getPeerCertificate();
      socket.destroy();
      return serialNumber;
    }),
  );
}

test('a node with a certificate of a public authority serves alone, and grows into a cluster with a second one', async (t) => {
  const directory = temporaryDirectory(t);
  const { cert, key, serialNumber } = await writePublicCertificate(directory);
  const root = join(directory, 'root.crt');
  writeFileSync(root, PUBLIC_ROOT);
  const loopback = await Loopback.claim();
  const { host } = loopback;
  const peerPort = await loopback.port(2);
  const own = await CertificateFolder.make(t, host, ['n1', 'n2']);
  const start = async (name: string, flags: readonly string[], settings = {}): Promise<ServerProcess> => {
    const place = ['--node-id', name, '--partitions', '2', '--peer-port', String(peerPort + (name === 'n1' ? 0 : 1))];
    const server = await startServer(join(directory, name), [...place, ...flags], settings, host);
    afterwards(t, () => server.stop('SIGKILL'));
    return server;
  };
  const publicOnly = ['--tls-cert', cert, '--tls-key', key];
  let n1 = await start('n1', publicOnly);

  await t.test('the client and the commands reach it by its address', async () => {
    assert.deepEqual(new Set(await shownBy(n1)), new Set([serialNumber]));
    const endpoint = `${host}:${n1.clientPort}`;
    const client = new CairnClient({ endpoints: [endpoint], tls: TRUST });
    afterwards(t, () => client.close());
    await client.put('a', 1);
    const env = {
      ...process.env,
      NODE_EXTRA_CA_CERTS: root,
      CAIRN_TLS_CA: 'system',
      CAIRN_TLS_SERVER_NAME: PUBLIC_NAME,
    };
    const { stdout } = await promisify(execFile)(
      process.execPath,
      [CAIRN, 'get', 'a', '-o', 'raw', '--endpoints', endpoint],
      { env },
    );
    assert.equal(stdout, '1\n');
    const byAddress = await runCli(['get', 'a', '--endpoints', endpoint, '--tls-ca', root]);
    assert.match(byAddress.err, /--tls-server-name says which name/);
    const list = ['schema', 'get', '--http', `${host}:${n1.httpPort}`];
    assert.equal((await runCli([...list, '--tls-ca', root, '--tls-server-name', PUBLIC_NAME])).code, 0);
    assert.match((await runCli([...list, '--tls-ca', root])).err, /--tls-server-name says which name/);
    assert.match((await runCli([...list, '--tls-ca', root, '--tls-server-name', 'other.example'])).err, /altnames/);
    assert.match((await runCli([...list, '--tls-server-name', PUBLIC_NAME])).err, /has to name the authority/);
  });

  await t.test('nobody can join it, and both ends say what it needs', async () => {
    const [nodeCert, nodeKey, ca] = ['node-n2.crt', 'node-n2.key', 'ca.crt'].map((name) =>
      readFileSync(own.file(name), 'utf8'),
    ) as [string, string, string];
    const network = new NodeNetwork({
      tls: { credentials: () => ({ cert: nodeCert, key: nodeKey, ca }), isMutual: true },
    });
    await assert.rejects(network.connect(host, peerPort), /that node runs alone.*cairn cert node/);
    await until('it says so', () => n1.lines.some((line) => /cairn cert node n1.*cannot join this node/.test(line)));
  });

  await n1.stop('SIGTERM');
  const second = ['--tls-server-cert', cert, '--tls-server-key', key];
  n1 = await start('n1', second, own.of('n1'));
  const n2 = await start('n2', [...second, '--join', `${host}:${peerPort}`], own.of('n2'));

  await t.test('clients of the cluster see the public certificate, also a renewed one', async () => {
    const renewed = await writePublicCertificate(directory);
    const client = new CairnClient({
      endpoints: [`${host}:${n2.clientPort}`],
      tls: TRUST,
    });
    afterwards(t, () => client.close());
    assert.equal((await client.get('a'))?.value, 1);
    await until('it is in use', () => n1.lines.some((line) => line.includes('a new certificate is in use')));
    assert.deepEqual(new Set(await shownBy(n1)), new Set([renewed.serialNumber]));
  });

  await t.test('as a member it does not start with the public certificate alone', async () => {
    await n1.stop('SIGKILL');
    const { code, stderr } = await failingServer([
      '--data-dir',
      join(directory, 'n1'),
      '--log-segment-size-mb',
      '18',
      ...publicOnly,
    ]);
    assert.equal(code, 1);
    assert.match(stderr, /in a cluster, expected a certificate for node n1.*--tls-server-cert/);
  });
});
