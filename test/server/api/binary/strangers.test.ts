import assert from 'node:assert/strict';
import test from 'node:test';
import { PROTOCOL_MAGIC, type RequestFields } from '../../../../src/encoding/codec/client-protocol.ts';
import { peopledAccess } from '../../../database/access/memory-access.ts';
import { AUDIENCE, FOREIGN_KEYS, ISSUER, strangeTokens } from '../../../database/access/strange-tokens.ts';
import { bytes, RawClient, startServer } from './harness.ts';

const FOREIGN = { issuer: ISSUER, audience: AUDIENCE, keys: () => FOREIGN_KEYS };
const key = bytes('secret');

/** One of each kind that the protocol has, but for those that belong to a stream. */
const REQUESTS: Readonly<Record<string, RequestFields>> = {
  get: { get: { key } },
  put: { put: { key, value: bytes('1') } },
  delete: { delete: { key } },
  patch: { patch: { key, patch: bytes('{}') } },
  batch: { batch: { operations: [{ delete: { key } }] } },
  txn: { txn: { success: [{ get: { key } }] } },
  versions: { versions: { key } },
  multiGet: { multiGet: { keys: [key] } },
  range: { range: {} },
  watch: { watch: { ranges: [{ startKey: key }] } },
};

test('no hello is accepted with a token that is missing, wrong, expired, foreign or weakly signed', async (t) => {
  const access = peopledAccess({ foreign: FOREIGN });
  const { server } = await startServer(t, {}, undefined, { access: access.known });
  for (const [what, token] of Object.entries(strangeTokens(access))) {
    const client = await RawClient.connect(t, server.port);
    client.send({ id: 1, hello: { magic: PROTOCOL_MAGIC, versionMajor: 1, versionMinor: 0, token } });
    const [answer] = await client.take(1);
    assert.equal(answer?.error?.code, 'unauthenticated', what);
  }
});

test('every request of a user without the right is refused, with the name of the right', async (t) => {
  const access = peopledAccess();
  const { server, service } = await startServer(t, {}, undefined, { access: access.known });
  const client = await RawClient.open(t, server.port, access.tokenOf('ann'));
  for (const [name, request] of Object.entries(REQUESTS)) {
    client.send({ id: 7, ...request });
    const [answer] = await client.take(1);
    assert.equal(answer?.error?.code, 'forbidden', name);
    assert.match(answer?.error?.message ?? '', /"ann" is not allowed to (?:read|write)/, name);
  }
  assert.equal(service.tryGet(key, 0, key.length), 'absent');
});

test('a connection from before authentication was turned on has to come again with a token', async (t) => {
  const access = peopledAccess();
  access.apply({ what: 'enabled', isEnabled: false });
  const { server } = await startServer(t, {}, undefined, { access: access.known });
  const client = await RawClient.open(t, server.port);
  client.send({ id: 2, put: { key, value: bytes('1') } });
  assert.equal((await client.take(1))[0]?.error, null);
  access.apply({ what: 'enabled', isEnabled: true });
  client.send({ id: 3, get: { key } });
  assert.equal((await client.take(1))[0]?.error?.code, 'unauthenticated');
});
