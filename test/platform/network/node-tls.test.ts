import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { copyFileSync } from 'node:fs';
import { test, type TestContext } from 'node:test';
import { NodeClock } from '../../../src/platform/node-clock.ts';
import { NodeTls, type NodeTlsOptions } from '../../../src/platform/network/node-tls.ts';
import { LogLines } from '../../server/api/log-lines.ts';
import { CertificateFolder } from '../../integration/certificate-folder.ts';
import { afterwards, temporaryDirectory, until } from '../../integration/data-directory.ts';
import { writePublicCertificate } from '../../integration/public-authority.ts';

const NONE = {
  nodeId: 'n1',
  tlsCa: '',
  tlsServerCert: '',
  tlsServerKey: '',
  peerTls: 'required',
  cluster: [],
  join: [],
} as const;
const SILENT = { warn: (): void => undefined };
const CLUSTER = { cluster: ['n1', 'n2'] };

type Files = Pick<NodeTlsOptions, 'tlsCert' | 'tlsKey'>;

async function files(t: TestContext): Promise<Record<'n1' | 'n2' | 'public', Files> & { readonly tlsCa: string }> {
  const folder = await CertificateFolder.make(t, 'localhost', ['n1', 'n2']);
  const of = (node: string): Files => ({
    tlsCert: folder.file(`node-${node}.crt`),
    tlsKey: folder.file(`node-${node}.key`),
  });
  const { cert, key } = await writePublicCertificate(temporaryDirectory(t));
  return { n1: of('n1'), n2: of('n2'), public: { tlsCert: cert, tlsKey: key }, tlsCa: folder.file('ca.crt') };
}

for (const [what, name, members, problem] of [
  ['a node alone refuses that of another node', 'n2', {}, /for node n1, found one for n2/],
  ['a node of a cluster refuses that of another node', 'n2', CLUSTER, /for node n1, found one for n2/],
  ['a node of a cluster refuses one for no node', 'public', CLUSTER, /found one that names no node.*--tls-server-cert/],
  ['a node alone takes one for no node', 'public', {}, null],
] as const) {
  test(`${what}, at a start and at a reload`, async (t) => {
    const { tlsCa, ...all } = await files(t);
    const log = new LogLines();
    const open = (own: Files): NodeTls => new NodeTls({ ...NONE, ...members, ...own, tlsCa }, log, new NodeClock());
    if (problem === null) open(all[name]);
    else assert.throws(() => open(all[name]), { code: 'configuration', message: problem });

    const tls = open(all.n1);
    afterwards(t, () => tls.close());
    copyFileSync(all[name].tlsCert, all.n1.tlsCert);
    copyFileSync(all[name].tlsKey, all.n1.tlsKey);
    tls.watch(() => Promise.resolve());
    await until('the files were looked at', () => log.all.length > 0);
    if (problem !== null) assert.match(String(log.all[0]!['reason']), problem);
    assert.deepEqual(tls.forClients.nodes, problem === null ? [] : ['n1']);
    assert.equal(tls.ofPeerPort(SILENT).tls!.isClosed!(), problem === null);
  });
}

test('a node whose data directory knows of other nodes needs its own certificate and the authority', async (t) => {
  const { n1, public: forNoNode } = await files(t);
  for (const [own, message] of [
    [n1, /a cluster also requires --tls-ca/],
    [forNoNode, /cairn cert node n1/],
  ] as const) {
    const tls = new NodeTls({ ...NONE, ...own }, new LogLines(), new NodeClock());
    assert.equal(tls.ofPeerPort(SILENT).tls!.isClosed!(), true);
    assert.throws(() => tls.followMembers(() => true), { code: 'configuration', message });
  }
});

test('the second certificate is for clients only, and is renewed by itself', async (t) => {
  const { n1, n2, tlsCa } = await files(t);
  const directory = temporaryDirectory(t);
  const { cert, key } = await writePublicCertificate(directory);
  const options = { ...NONE, ...CLUSTER, ...n1, tlsCa, tlsServerCert: cert, tlsServerKey: key };
  const log = new LogLines();
  assert.throws(
    () => new NodeTls({ ...options, tlsServerKey: n2.tlsKey }, log, new NodeClock()),
    /--tls-server-key: the certificate .* does not match/,
  );
  const tls = new NodeTls(options, log, new NodeClock());
  afterwards(t, () => tls.close());
  const { serialNumber } = await writePublicCertificate(directory);
  let renewals = 0;
  tls.watch(async () => void renewals++);
  await until('it is in use', () => log.of('a new certificate is in use').length > 0);
  const [peers, clients] = [tls.ofPeerPort(SILENT), tls.ofClientPort()].map(
    (port) => new X509Certificate(port.tls!.credentials().cert!),
  );
  assert.deepEqual([peers!.subject, clients!.serialNumber, renewals], ['CN=n1', serialNumber, 1]);
});
