import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { fetchNode } from '../../src/cli/connect/fetch-node.ts';
import { startPluginNode, type PluginAnswer, type PluginNode } from '../plugins/runtime/start-plugin-node.ts';
import { CertificateFolder } from './certificate-folder.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';

const FEW_PARTITIONS = ['--partitions', '4'];

/** Its folder has no node_modules. */
const SHOP = `
import { ConflictError } from 'cairn-kv/plugin';
import { ClientError } from 'cairn-kv';

export default async function shop({ route, error, log, name, options, cairn: own, signal: shutdown }) {
  await own.put('started', true);
  route('POST', '/echo/:id', ({ params, query, body, user }) =>
    ({ name, options, params, query, body, user, isBytes: body instanceof Uint8Array }));
  route('GET', '/refuse', () => { throw error(418, 'out_of_stock', 'none is left', { left: 0 }); });
  route('GET', '/throw', () => { throw new Error('a private text'); });
  route('GET', '/no-code', () => { throw new ClientError(); });
  route('GET', '/no-status', () => { throw Object.assign(error(400, 'wrong', 'private'), { status: 'bad' }); });
  route('GET', '/nan', () => ({ total: NaN }));
  route('GET', '/large', () => 'ä'.repeat(8 << 20));
  route('GET', '/conflict', ({ cairn }) => cairn.put('started', 1, { ifAbsent: true }));
  route('GET', '/catch', ({ cairn }) =>
    cairn.put('started', 1, { ifAbsent: true }).catch((e) => [e instanceof ConflictError, e instanceof ClientError]));
  route('GET', '/lock', ({ cairn }) => cairn.lock('l', {}, () => own.lock('l', { waitSeconds: 0 }, () => 1)));
  route('GET', '/close', async ({ cairn }) => {
    await Promise.all([cairn.close(), own.close()]);
    return [(await cairn.get('started')).value, (await own.get('started')).value];
  });
  route('GET', '/forget', () => void Promise.reject(new Error('a forgotten await')));
  route('GET', '/wait/:for', async (request) => {
    const signal = request.params.for === 'caller' ? request.signal : shutdown;
    log.info('waits for the ' + request.params.for);
    await new Promise((resolve) => signal.addEventListener('abort', resolve));
    log.info('has waited for the ' + request.params.for);
    return 'done';
  });
}`;

function logged(node: PluginNode, text: RegExp): Promise<void> {
  return until(`the log has ${text.source}`, () => node.lines.some((line) => text.test(line)));
}

test('the routes of a plugin on a real node', async (t) => {
  const node = await startPluginNode({
    plugins: { shop: { source: SHOP, options: { vat: 7 } } },
    flags: FEW_PARTITIONS,
  });
  afterwards(t, () => node.close());

  await t.test('a handler gets the parameters, the query and the body', async () => {
    const { json } = await node.call('POST', '/shop/echo/a%2F%C3%A4?x=1&y=a=b+c&x=2&flag&constructor=c', { n: 1 });
    const query = { x: ['1', '2'], y: 'a=b c', flag: '', constructor: 'c' };
    const plugin = { name: 'shop', options: { vat: 7 } };
    assert.deepEqual(json, { ...plugin, params: { id: 'a/ä' }, query, body: { n: 1 }, user: null, isBytes: false });
    const bytes = (await node.call('POST', '/shop/echo/1', new Uint8Array([0, 255]))).json;
    assert.deepEqual([bytes['body'], bytes['isBytes']], [[0, 255], true]);
    assert.equal('body' in (await node.call('POST', '/shop/echo/1')).json, false);
    const marked = await node.call('POST', '/shop/echo/1', Buffer.from('\uFEFF[1]'), {
      contentType: 'application/json',
    });
    assert.deepEqual(marked.json['body'], [1]);
  });

  await t.test('a wrong request gets a problem', async () => {
    const answers = [
      await node.call('POST', '/shop/echo/1', Buffer.from('{"n":'), { contentType: 'application/json' }),
      await node.call('POST', '/shop/echo/1?x=%ff'),
      await node.call('GET', '/shop/other'),
      await node.call('POST', '/shop/refuse'),
    ];
    assert.deepEqual(
      answers.map(({ status, json }) => `${status} ${String(json['code'])}`),
      ['400 invalid_json', '400 invalid_request', '404 route_not_found', '405 method_not_allowed'],
    );
    assert.equal(answers[3]!.headers.allow, 'GET, HEAD');
  });

  await t.test('plugin.error and errors of the client reach the caller with their members', async () => {
    const { status, json } = await node.call('GET', '/shop/refuse');
    assert.deepEqual([status, json['code'], json['detail'], json['left']], [418, 'out_of_stock', 'none is left', 0]);
    const conflict = await node.call('GET', '/shop/conflict');
    const { revision } = (await node.client().get('started'))!;
    assert.deepEqual([conflict.status, conflict.json['currentRevision']], [412, revision]);
    const lock = await node.call('GET', '/shop/lock');
    assert.deepEqual([lock.status, lock.json['code']], [409, 'lock_held']);
  });

  await t.test('instanceof knows the errors of the client', async () => {
    assert.deepEqual((await node.call('GET', '/shop/catch')).json, [true, true]);
  });

  await t.test('a large integer keeps its digits from the body to the response', async () => {
    const { text } = await node.call('POST', '/shop/echo/1', Buffer.from('{"id":12345678901234567891}'), {
      contentType: 'application/json',
    });
    assert.match(text, /"body":\{"id":12345678901234567891\}/);
  });

  await t.test('only the log has the text and the stack of another error', async () => {
    for (const path of ['/shop/throw', '/shop/nan']) {
      const { status, json, text } = await node.call('GET', path);
      assert.deepEqual([status, json['code']], [500, 'plugin_failed']);
      assert.doesNotMatch(text, /private|shop\.mjs|NaN/);
    }
    await logged(node, /GET \/throw.*a private text\\n +at .*shop\.mjs.*"plugin":"shop"/);
    await logged(node, /GET \/nan.*NaN in the member \\"total\\"/);
  });

  await t.test('an error with a wrong code or status fails only its call', async () => {
    for (const path of ['/shop/no-code', '/shop/no-status']) {
      const { status, json } = await node.call('GET', path);
      assert.deepEqual([status, json['code']], [500, 'plugin_failed']);
    }
  });

  await t.test('an answer of more than 16 MiB is refused', async () => {
    const { status, json } = await node.call('GET', '/shop/large');
    assert.deepEqual([status, json['code']], [413, 'too_large']);
  });

  await t.test('closing a client, or forgetting an await, harms no call', async () => {
    assert.deepEqual((await node.call('GET', '/shop/close')).json, [true, true]);
    assert.equal((await node.call('GET', '/shop/forget')).text, 'null');
    await logged(node, /a forgotten await/);
    assert.equal((await node.call('GET', '/shop/close')).status, 200);
    assert.equal((await node.plugins())[0]!.restarts, 0);
  });

  await t.test('the signal of a call aborts when its caller leaves', async () => {
    const leave = new AbortController();
    const refused = assert.rejects(node.call('GET', '/shop/wait/caller', undefined, { signal: leave.signal }));
    await logged(node, /waits for the caller/);
    leave.abort();
    await Promise.all([refused, logged(node, /has waited for the caller/)]);
  });

  await t.test('a node that stops tells its plugin, and delivers the answer of a call under way', async () => {
    const answer = node.call('GET', '/shop/wait/shutdown');
    await logged(node, /waits for the shutdown/);
    assert.equal(await node.stop('SIGTERM'), 0);
    assert.equal((await answer).text, '"done"');
    assert.doesNotMatch(node.lines.join('\n'), /has not stopped in time/);
  });
});

const NOTES = `
export default function notes(plugin) {
  plugin.route('GET', '/mine/:key', async ({ params, user, cairn }) => [user, (await cairn.get(params.key)).value]);
  plugin.route('POST', '/mine/:key', ({ params, cairn }) => cairn.put(params.key, 0));
  plugin.route('GET', '/own/:key', async ({ params }) => (await plugin.cairn.get(params.key)).value);
}`;

test('the routes of a plugin with users, roles and TLS', async (t) => {
  const certificates = await CertificateFolder.make(t, '127.0.0.1', ['n1']);
  const tokenFile = join(temporaryDirectory(t), 'token');
  const plugins = { notes: { source: NOTES, 'token-file': tokenFile } };
  const node = await startPluginNode({ plugins, flags: FEW_PARTITIONS, environment: certificates.of('n1') });
  afterwards(t, () => node.close());
  await node.client().batch(['ann:1', 'secret:1'].map((key) => ({ put: key, value: `of ${key}` })));

  let adminToken = readFileSync(join(node.directory, 'data', 'admin-token'), 'utf8').trim();
  const admin = async (method: string, path: string, body: object): Promise<{ token: string }> => {
    const url = new URL(`https://127.0.0.1:${node.managementPort}/api/v1/auth${path}`);
    const headers = { authorization: `Bearer ${adminToken}`, 'content-type': 'application/json' };
    const answer = await fetchNode(
      url,
      { method, headers, body: JSON.stringify(body) },
      { tlsCa: certificates.file('ca.crt') },
    );
    const text = await answer.text();
    assert.equal(answer.status, 200, text);
    return JSON.parse(text) as { token: string };
  };
  const addUser = async (user: string, ...prefixes: readonly string[]): Promise<string> => {
    await admin('PUT', `/roles/${user}`, { allow: prefixes.map((prefix) => ({ prefix, rights: ['read'] })) });
    await admin('PUT', `/users/${user}`, { roles: [user] });
    return (await admin('POST', '/tokens', { user })).token;
  };
  const root = { user: 'root', password: 'correct horse' };
  await admin('POST', '/init', root);
  adminToken = (await node.http<{ token: string }>('POST', '/api/v1/auth/login', root)).json.token;
  await admin('PUT', '', { enabled: true });
  const ann = { token: await addUser('ann', 'plugins/notes/', 'ann:') };
  const bob = { token: await addUser('bob', 'plugins/notes/mine/') };

  await t.test('the client of a request has exactly the rights of its caller', async () => {
    assert.deepEqual((await node.call('GET', '/notes/mine/ann:1', undefined, ann)).json, ['ann', 'of ann:1']);
    for (const [key, caller] of [
      ['secret:1', ann],
      ['ann:1', bob],
    ] as const) {
      const { status, json } = await node.call('GET', `/notes/mine/${key}`, undefined, caller);
      assert.deepEqual([status, json['code'], json['right']], [403, 'forbidden', 'read']);
    }
  });

  await t.test('roles decide who may call which route', async () => {
    assert.equal((await node.call('GET', '/notes/mine/ann:1')).status, 401);
    assert.equal((await node.call('POST', '/notes/mine/ann:1', undefined, ann)).status, 403);
    assert.equal((await node.call('GET', '/notes/own/secret:1', undefined, bob)).status, 403);
  });

  await t.test('a missing or wrong token of the plugin is its failure, and a new file needs no restart', async () => {
    const own = (): Promise<PluginAnswer> => node.call('GET', '/notes/own/secret:1', undefined, ann);
    const missing = await own();
    assert.deepEqual([missing.status, missing.text.includes(tokenFile)], [500, false]);
    await logged(node, /token-file: can't read .*ENOENT/);
    writeFileSync(tokenFile, 'wrong');
    assert.equal((await own()).json['code'], 'plugin_failed');
    // PowerShell writes files like this.
    writeFileSync(tokenFile, `\uFEFF${await addUser('service', 'secret:')}\r\n`, 'utf16le');
    assert.equal((await own()).text, '"of secret:1"');
  });

  await t.test('a client that is kept loses a right with its user', async () => {
    await admin('PUT', '/roles/ann', { allow: [{ prefix: 'plugins/notes/', rights: ['read'] }] });
    assert.equal((await node.call('GET', '/notes/mine/ann:1', undefined, ann)).status, 403);
    assert.ok(!node.lines.join('\n').includes(ann.token));
  });
});
