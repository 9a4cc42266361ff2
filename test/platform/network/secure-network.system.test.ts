import assert from 'node:assert/strict';
import dns from 'node:dns';
import { connect } from 'node:net';
import { test } from 'node:test';
import {
  makeAuthority,
  makeNodeCertificate,
  makeUserCertificate,
  type KeyAndCertificate,
} from '../../../src/cli/commands/admin/make-certificate.ts';
import { NodeNetwork } from '../../../src/platform/network/node-network.ts';
import type { Connection } from '../../../src/ports/network.ts';
import { until } from '../../integration/data-directory.ts';

const MODES = ['off', 'optional', 'required'] as const;
type Mode = (typeof MODES)[number];

const authority = await makeAuthority(1);
const certificate = await makeNodeCertificate(authority, 'n1', ['localhost'], 1);

function network(mode: Mode, { key, cert }: KeyAndCertificate, refusals: string[] = []): NodeNetwork {
  if (mode === 'off') return new NodeNetwork();
  const credentials = { key, cert, ca: authority.cert };
  return new NodeNetwork({
    tls: {
      credentials: () => credentials,
      isMutual: true,
      isOptional: mode === 'optional',
      onRefused: (_, reason) => refusals.push(reason),
    },
  });
}

/** What the server of one mode answers to a client of another: who it takes the client for. */
async function greeting(server: NodeNetwork, client: NodeNetwork, host = '127.0.0.1'): Promise<string> {
  const open: Connection[] = [];
  const listener = await server.listen('127.0.0.1', 0, (connection) => {
    open.push(connection);
    connection.onData = (bytes) => {
      // As a node without TLS does: a hello in this version is no hello.
      if (bytes[0] !== 'h'.charCodeAt(0)) connection.destroy();
      else connection.write(Buffer.from(`hello ${connection.certifiedNodes?.join() ?? 'stranger'}`));
    };
  });
  try {
    const connection = await client.connect(host, listener.port);
    open.push(connection);
    return await new Promise<string>((resolve) => {
      connection.onData = (bytes) => resolve(Buffer.from(bytes).toString());
      connection.onEnd = connection.onClose = () => resolve('closed');
      connection.write(Buffer.from('hello, who are you?'));
    });
  } catch (error) {
    return `no connection: ${(error as Error).message}`;
  } finally {
    for (const connection of open) connection.destroy();
    await listener.close();
  }
}

for (const server of MODES) {
  for (const client of MODES) {
    const isSecure = server !== 'off' && client !== 'off';
    const isRefused = !isSecure && [server, client].includes('required');
    const expected = isRefused ? 'refused' : isSecure ? 'hello n1' : 'hello stranger';
    test(`TLS ${client} to a node with TLS ${server}: ${expected}`, async () => {
      const found = await greeting(network(server, certificate), network(client, certificate));
      if (isRefused) assert.match(found, /^closed|^no connection/);
      else assert.equal(found, expected);
    });
  }
}

for (const mode of MODES) {
  test(`TLS ${mode} reaches a node that listens only on the second address of its name`, async (t) => {
    const ipv4 = { address: '127.0.0.1', family: 4 };
    const { lookup } = dns;
    t.mock.method(dns, 'lookup', (name: string, options: dns.LookupAllOptions, done: () => void) => {
      if (name === 'localhost') process.nextTick(done, null, [{ address: '::1', family: 6 }, ipv4]);
      else lookup(name, options, done);
    });
    const found = await greeting(network(mode, certificate), network(mode, certificate), 'localhost');
    assert.equal(found, mode === 'off' ? 'hello stranger' : 'hello n1');
  });
}

test('a connection counts as accepted before its handshake, so a stalled peer does not seem to be gone', async (t) => {
  const accepted: Connection[] = [];
  const listener = await new NodeNetwork().listen('127.0.0.1', 0, (connection) => void accepted.push(connection));
  t.after(() => listener.close());
  let isAccepted = false;
  const connecting = network('required', certificate).connect('127.0.0.1', listener.port, () => (isAccepted = true));
  await until('the listener has the connection', () => accepted.length > 0 && isAccepted);
  accepted[0]!.destroy();
  await assert.rejects(connecting);
});

test('a certificate of another authority is refused at both ends, and never leads to a connection without TLS', async () => {
  const foreign = await makeNodeCertificate(await makeAuthority(1), 'n1', ['localhost'], 1);
  for (const mode of ['optional', 'required'] as const) {
    for (const [server, client] of [
      [certificate, foreign],
      [foreign, certificate],
    ] as const) {
      const refusals: string[] = [];
      const found = await greeting(network(mode, server, refusals), network(mode, client, refusals));
      assert.match(found, /^closed|^no connection/);
      assert.notEqual(refusals.length, 0);
    }
  }
});

test('the certificate of a user names no node, and is good for no server', async () => {
  const user = await makeUserCertificate(authority, 'n1', 1);
  assert.equal(await greeting(network('required', certificate), network('required', user)), 'hello ');
  const found = await greeting(network('required', user), network('required', certificate));
  assert.match(found, /^no connection: .*purpose/);
});

test('a server with TLS lets go of who does not speak it', async () => {
  const listener = await network('required', certificate).listen('127.0.0.1', 0, () => assert.fail('no handshake'));
  const firsts = ['', 'GET / HTTP/1.1\r\n\r\n', '\u0016\u0003\u0001'];
  const closed = firsts.map((first) => {
    const socket = connect({ port: listener.port, host: '127.0.0.1' });
    socket.on('error', () => undefined);
    socket.resume();
    // It is closed when the server has closed its end too: at the latest when the handshake is overdue.
    socket.end(first);
    return new Promise((resolve) => socket.once('close', resolve));
  });
  await Promise.all(closed);
  await listener.close();
});
