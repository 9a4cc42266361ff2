import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import {
  makeAuthority,
  makeNodeCertificate,
  makeUserCertificate,
  type KeyAndCertificate,
} from '../../src/cli/commands/admin/make-certificate.ts';
import { AuthError, CairnClient, type ClientOptions } from '../../src/client/index.ts';
import { runCli } from '../cli/run-cli.ts';
import { GuardedNode } from '../server/node/guarded-node.ts';
import { temporaryDirectory } from './data-directory.ts';

const HOUR = 1 / 24;

/** What `cairn cert` writes for a node, and for the user ann. */
async function certificates(t: TestContext): Promise<(name: string) => string> {
  const directory = join(temporaryDirectory(t), 'certs');
  for (const words of [['ca'], ['node', 'n1'], ['client', 'ann'], ['renew', 'client-ann']]) {
    const { code, err } = await runCli(['cert', ...words, '--dir', directory]);
    assert.equal(code, 0, err);
  }
  return (name) => join(directory, name);
}

/** With ann, who may read `orders/`. */
async function secureNode(t: TestContext, file: (name: string) => string): Promise<GuardedNode> {
  const flags = ['--tls-cert', file('node-n1.crt'), '--tls-key', file('node-n1.key'), '--tls-ca', file('ca.crt')];
  const node = await GuardedNode.start(t, flags, file('ca.crt'));
  await node.admin('PUT', 'roles/clerk', { allow: [{ prefix: 'orders/', rights: ['read'] }] });
  await node.admin('PUT', 'users/ann', { roles: ['clerk'] });
  return node;
}

test('a certificate of the authority of the cluster names the user, and no other certificate does', async (t) => {
  const file = await certificates(t);
  const node = await secureNode(t, file);
  const endpoint = `127.0.0.1:${node.running.clientPort}`;
  const ca = readFileSync(file('ca.crt'));
  const clientWith = (shown: Partial<KeyAndCertificate>, options: Partial<ClientOptions> = {}): CairnClient => {
    const client = new CairnClient({ endpoints: [endpoint], tls: { ca, ...shown }, ...options });
    t.after(() => client.close());
    return client;
  };
  const read = (name: string): KeyAndCertificate => ({
    cert: readFileSync(file(`${name}.crt`), 'utf8'),
    key: readFileSync(file(`${name}.key`), 'utf8'),
  });
  const authority = read('ca');

  await t.test('ann has the rights of ann', async () => {
    const client = clientWith(read('client-ann'));
    assert.equal(await client.get('orders/1'), null);
    for (const call of [client.get('other'), client.put('orders/1', 1)]) {
      await assert.rejects(call, (error) => error instanceof AuthError && error.code === 'forbidden');
    }
  });

  const strangers: readonly (readonly [string, Partial<KeyAndCertificate>, RegExp])[] = [
    ['none', {}, /this request needs a token/],
    ['one of another authority', await makeUserCertificate(await makeAuthority(1), 'ann', 1), /not valid here/],
    ['one that has expired', await makeUserCertificate(authority, 'ann', -HOUR / 2), /CERT_HAS_EXPIRED/],
    ['that of a node', read('node-n1'), /its certificate is one of node n1/],
    ['that of a node that is called as a user', await makeNodeCertificate(authority, 'ann', [], 1), /of node ann/],
    ['one for a user who is not there', await makeUserCertificate(authority, 'bob', 1), /no user "bob"/],
  ];
  for (const [what, shown, reason] of strangers) {
    await t.test(`with ${what}, a client is not let in`, async () => {
      await assert.rejects(clientWith(shown).get('orders/1'), (error) => {
        assert.ok(error instanceof AuthError && error.code === 'unauthenticated', String(error));
        assert.match(error.message, reason);
        return true;
      });
    });
  }

  await t.test('a token counts more than a certificate', async () => {
    const { token } = await node.admin('POST', 'tokens', { user: 'root' });
    await clientWith(read('client-ann'), { token: token as string }).put('other', 1);
    await assert.rejects(clientWith(read('client-ann'), { token: 'wrong' }).get('orders/1'), AuthError);
  });

  await t.test('a user who is deleted loses the open connection too', async () => {
    const client = clientWith(read('client-ann'));
    await client.get('orders/1');
    await node.admin('DELETE', 'users/ann');
    await assert.rejects(client.get('orders/1'), AuthError);
    await node.admin('PUT', 'users/ann', { roles: ['clerk'] });
    assert.equal(await client.get('orders/1'), null);
  });

  await t.test('commands take it for the client port, and say that HTTP does not', async () => {
    const common = ['--tls-ca', file('ca.crt'), '--tls-cert', file('client-ann.crt')];
    const connection = ['--endpoints', endpoint, ...common];
    const found = await runCli(['count', 'orders/', ...connection, '--tls-key', file('client-ann.key')]);
    assert.deepEqual([found.code, found.out], [0, '0\n'], found.err);
    const refused = await runCli(['put', 'orders/1', '1', ...connection, '--tls-key', file('client-ann.key')]);
    assert.equal(refused.code, 5, refused.err);
    const half = await runCli(['get', 'orders/1', ...connection]);
    assert.deepEqual([half.code, /requires --tls-key/.test(half.err)], [2, true], half.err);
    for (const command of [
      ['cluster', 'status'],
      ['node', 'list'],
      ['bench', '--http', 'https://127.0.0.1:1'],
    ]) {
      const http = await runCli([...command, ...common]);
      assert.notEqual(http.code, 0);
      assert.match(http.err, /this command uses HTTP, which authenticates with a token/);
    }
  });
});

test('`cairn cert client` makes a certificate that is good for no server and no node, and renews it as such', async (t) => {
  const file = await certificates(t);
  assert.equal(statSync(file('client-ann.key')).mode & 0o777, 0o600);
  const certificate = new X509Certificate(readFileSync(file('client-ann.crt')));
  assert.equal(certificate.subjectAltName, 'URI:cairn:user:ann');
  // The purpose clientAuth (RFC 5280).
  assert.deepEqual(certificate.keyUsage, ['1.3.6.1.5.5.7.3.2']);
  for (const name of ['', 'a,b', '../ann', 'https://login.example#ann', 'a'.repeat(64)]) {
    const { code, err } = await runCli(['cert', 'client', name, '--dir', file('.')]);
    assert.deepEqual([code, /expected the name of a user/.test(err)], [2, true], err);
  }
});
