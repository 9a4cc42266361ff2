// Rule rights-have-bounded-staleness, for a request of the JSON gateway whose body arrives long after its headers.
// The calls here read no keys, because the service would check the rights for keys once more.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { request, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import { LOGGED_IN, LOGIN_MS } from '../../../../src/database/access/auth-config.ts';
import { afterwards, SMALL, temporaryDirectory } from '../../../integration/data-directory.ts';
import { startInProcess } from '../../../integration/node-in-process.ts';
import { enableKeyspace } from './etcd-node.ts';
import { callJson } from './gateway-client.ts';

/** Resolves when the node has admitted the headers. The result sends the body, and resolves as `callJson` does. */
async function sendHeaders(t: TestContext, url: string, headers = {}): Promise<() => Promise<string>> {
  const sent = request(url, { method: 'POST', agent: false, headers: { ...headers, expect: '100-continue' } });
  afterwards(t, () => sent.destroy());
  const responding = once(sent, 'response') as Promise<[IncomingMessage]>;
  await once(sent, 'continue');
  return async () => {
    sent.end('{}');
    const [response] = await responding;
    return `${response.statusCode} ${await text(response)}`;
  };
}

test('the JSON gateway rejects a request whose body arrives', async (all) => {
  const node = await startInProcess(temporaryDirectory(all), [...SMALL, '--partitions', '1', '--etcd-port', '0']);
  afterwards(all, () => node.stop());
  await enableKeyspace(`http://127.0.0.1:${node.managementPort}`);
  const api = `http://127.0.0.1:${node.etcdPort}/v3`;
  const { access } = node.current;
  await access.change('', { what: 'administrator', name: 'root', password: 'x', isReset: false, key: access.newKey() });

  await all.test('after authentication was turned on', async (t) => {
    const url = `${api}/maintenance/status`;
    const sendBody = await sendHeaders(t, url);
    assert.match(await callJson(url, {}), /^200 /);
    await access.change('root', { what: 'enabled', isEnabled: true });
    assert.match(await sendBody(), /^400 .*user name is empty/);
  });

  await all.test('after its token was revoked', async (t) => {
    const url = `${api}/auth/user/list`;
    const [id, nowMs] = [`${LOGGED_IN}late`, Date.now()];
    const expiresAtMs = nowMs + LOGIN_MS;
    const headers = {
      authorization: access.known.tokenFor('root', id, expiresAtMs, access.known.set!.users[0]!.since),
    };
    const sendBody = await sendHeaders(t, url, headers);
    assert.match(await callJson(url, {}, { headers }), /^200 /);
    await access.change('root', { what: 'no-token', id, nowMs, expiresAtMs });
    assert.match(await sendBody(), /^401 .*invalid auth token/);
  });
});
