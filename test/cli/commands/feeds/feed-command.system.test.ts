import assert from 'node:assert/strict';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { after, test } from 'node:test';
import { Webhook } from 'standardwebhooks';
import type { FeedJson, StoredFeedJson } from '../../../../src/base/feed-json.ts';
import { SILENT_LOGGER } from '../../../../src/base/logger.ts';
import { findingsOf } from '../../../../src/cli/commands/admin/doctor-cluster.ts';
import { startReceiver } from '../../../server/api/webhook-receiver.ts';
import { SMALL, until } from '../../../integration/data-directory.ts';
import { startInProcess } from '../../../integration/node-in-process.ts';
import { runCli, type Ran } from '../../run-cli.ts';

const folder = fs.mkdtempSync(path.join(tmpdir(), 'cairn-feed-'));
const [auditLog, lake] = [path.join(folder, 'audit.log'), path.join(folder, 'lake')];
fs.mkdirSync(lake);
const receiver = await startReceiver();
const hook = receiver.origin;
// No key of this feed is written, so the node never connects there.
const nats = hook.replace('http', 'nats');
const logged: string[] = [];
const log = (...parts: unknown[]): void => void logged.push(JSON.stringify(parts));
const node = await startInProcess(
  path.join(folder, 'data'),
  [...SMALL, '--partitions', '2', '--feed-allow', [hook, nats, lake].join(), '--audit-log', auditLog],
  { ...SILENT_LOGGER, info: log, warn: log, error: log },
);
after(async () => {
  await node.stop();
  receiver.close();
  fs.rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
});
const management = `127.0.0.1:${node.managementPort}`;

function feed(words: string, variables: Record<string, string> = {}, more: string[] = []): Promise<Ran> {
  return runCli(['feed', ...words.split(' '), ...more, '--management', management], '', variables);
}

async function done(...call: Parameters<typeof feed>): Promise<string> {
  const { code, out, err } = await feed(...call);
  assert.equal(code, 0, err);
  assert.doesNotMatch(err, /unknown variables/);
  return out;
}

async function fails(words: string, expectedCode: number, reason: RegExp): Promise<void> {
  const { code, out, err } = await feed(words);
  assert.deepEqual([code, out], [expectedCode, ''], `${words}: ${err}`);
  assert.match(err, reason);
}

async function statusOf(name: string): Promise<FeedJson> {
  return JSON.parse((await feed(`show ${name} -o json`)).out) as FeedJson;
}

function call(method: string, address: string, body?: string): Promise<Response> {
  const init = { method, headers: { 'Content-Type': 'application/json' }, ...(body !== undefined && { body }) };
  return fetch(`http://${management}${address}`, init);
}

async function put(key: string, value = '1'): Promise<number> {
  const response = await call('PUT', `/api/v1/kv/${key}`, `{"value":${value}}`);
  return ((await response.json()) as { revision: number }).revision;
}

const metrics = async (): Promise<string> => (await call('GET', '/metrics')).text();

test('without a feed there is no sample of its metrics, and the list is empty', async () => {
  assert.doesNotMatch(await metrics(), /^cairn_feed_/m);
  assert.deepEqual((JSON.parse(await done('list -o json')) as { items: unknown }).items, []);
});

test('create prints only the secret that signs the batches, and a new secret signs beside the old one', async () => {
  const secret = await done(`create signed --prefix signed/ --to ${hook}/signed?key=in-the-query`);
  assert.match(secret, /^whsec_\S+\n$/);
  await put('signed/1');
  const first = await receiver.deliveryOf('signed/1');
  new Webhook(secret.trim()).verify(first.body, first.headers);

  const updated = JSON.parse(await done('update signed --new-secret -o json')) as StoredFeedJson;
  assert.notEqual(updated.secret, secret.trim());
  await put('signed/2');
  const second = await receiver.deliveryOf('signed/2', ({ headers }) => headers['webhook-signature']!.includes(' '));
  for (const each of [secret.trim(), updated.secret!]) new Webhook(each).verify(second.body, second.headers);
  assert.equal(second.url, '/signed?key=in-the-query', 'the hidden part of the URL stays');

  assert.equal(await done(`update signed --to ${hook}/moved --max-bytes 2000`), '');
  await put('signed/3');
  await receiver.deliveryOf('signed/3', ({ url }) => url === '/moved');
  assert.equal((await statusOf('signed')).maxBytes, 2000);
  const counted = /^cairn_feed_changes_total\{cluster_id="[^"]+",feed="signed"\} [1-9]/m;
  await until('the changes are counted', async () => counted.test(await metrics()));
  assert.match(await metrics(), /^cairn_feed_state\{cluster_id="[^"]+",feed="signed",state="running"\} 1$/m);
});

test('secrets come from files and variables, and are in no answer, log or metric', async () => {
  const secret = `whsec_${Buffer.alloc(32, 7).toString('base64')}`;
  const [urlFile, tokenFile] = [path.join(folder, 'url'), path.join(folder, 'token')];
  fs.writeFileSync(urlFile, `${hook}/own?key=in-the-query\n`);
  fs.writeFileSync(tokenFile, 'token-of-the-bus\n');
  const answers = [
    await done(`create own --prefix own/ --to-file ${urlFile} -o json`, { CAIRN_FEED_SECRET: secret }),
    // A variable that is left in the shell replaces no secret.
    await done('update own --max-bytes 5000 -o json', { CAIRN_FEED_SECRET: 'whsec_wrong' }),
    await done(`create bus --prefix bus/ --to ${nats} --subject a.b --nats-token-file ${tokenFile} -o json`),
    await done('update bus --subject a.c -o json'),
    await done('show own'),
    await done('list -o json'),
  ];
  assert.deepEqual((await statusOf('bus')).sink, { type: 'nats', url: nats, subject: 'a.c' });
  await put('own/1');
  const { body, headers } = await receiver.deliveryOf('own/1');
  new Webhook(secret).verify(body, headers);
  await done('delete bus');
  const audited = (): string => fs.readFileSync(auditLog, 'utf8');
  await until('the audit log has the last call', async () => audited().includes('DELETE /api/v1/feeds/{name}'));
  assert.match(audited(), /"what":"PUT \/api\/v1\/feeds\/\{name\}","name":"own","prefix":"own\/","sink":"http:/);
  assert.match(logged.join('\n'), /"feed":"own","change":"created"/);
  for (const text of [...answers, audited(), logged.join('\n'), await metrics()]) {
    assert.doesNotMatch(text, /whsec_|in-the-query|token-of-the-bus/);
  }
});

test('a filter keeps every digit, and a prefix stays one line', async () => {
  const filter = '{"n":12345678901234567890}';
  await done(`create exact --filter ${filter} --keys-only --to ${hook}/exact`, {}, ['--prefix', 'a\x1b[2J\n\t']);
  assert.ok((await done('show exact -o json')).includes(`"filter":${filter}`));
  assert.ok((await done('show exact')).includes(` ${filter}\n`));
  for (const words of ['list', 'list -o raw']) assert.match(await done(words), /^exact\b.*a·\[2J··.*\/\(hidden\)$/m);
});

test('a feed begins with the state, pauses, goes on, and replays from a revision or a time', async () => {
  const begin = await put('replay/1');
  await done(`create replay --prefix replay/ --initial --prev --to ${hook}/replay`);
  assert.equal((await receiver.deliveryOf('replay/1')).data.changes[0]!.type, 'state');
  await done('pause replay');
  assert.equal((await statusOf('replay')).state, 'paused');
  await put('replay/2');
  assert.equal((await call('POST', '/api/v1/feeds/replay/resume')).status, 200, 'the body is optional');
  await receiver.deliveryOf('replay/2', ({ data }) => data.run === 1);
  assert.match((await feed(`resume replay --since ${begin}`)).err, /in run 2\n/);
  await receiver.deliveryOf('replay/2', ({ data }) => data.run === 2);
  await done('resume replay --since 2025-06-01T00:00:00Z');
  await receiver.deliveryOf('replay/1', ({ data }) => data.run === 3);
});

test('list, show, doctor and the metrics tell of a sink that fails', async () => {
  await done(`create failing --prefix failing/ --to ${hook}/500`);
  await put('failing/1');
  await until('the feed retries', async () => (await statusOf('failing')).state === 'retrying');
  const shown = await feed('show failing');
  assert.equal(shown.code, 1);
  assert.match(shown.out, /^error +.*500/m);
  assert.match((await feed('list')).err, /^warning: the feed failing is retrying, .*500/m);
  const checks = ['--data-dir', folder, '--syncs', '1', '--ports', '0', '--management', management];
  const doctor = await runCli(['doctor', ...checks]);
  assert.equal(doctor.code, 0, doctor.err);
  assert.match(doctor.err, /^warning: the feed failing is retrying, .*500/m);
  assert.match(await metrics(), /^cairn_feed_failing\{.*feed="failing"\} 1$/m);
  assert.match(await metrics(), /^cairn_feed_failures_total\{.*feed="failing"\} [1-9]/m);
  await done('delete failing');
  assert.doesNotMatch(await metrics(), /feed="failing"/);
});

test('show names a refused batch, and skip gives it up', async () => {
  await done(`create refused --prefix refused/ --to ${hook}/413`);
  await fails('skip refused', 4, /no failed batch to skip; it is running/);
  const revision = await put('refused/1');
  await until('the feed retries', async () => (await statusOf('refused')).state === 'retrying');
  const { out } = await feed('show refused');
  assert.match(out, new RegExp(`feed skip.*\nfailed batch .*revision ${revision}.*\nfailed keys +"refused/1"\n`));
  await fails('skip refused --batch other', 4, /is retrying the batch/);
  await done('skip refused');
  assert.equal((await statusOf('refused')).state, 'running');
  assert.match(await metrics(), /^cairn_feed_skipped_changes_total\{.*feed="refused"\} 1$/m);
});

test('the batch that met a redirect arrives after an update to the final URL', async () => {
  await done(`create redirected --prefix redirected/ --to ${hook}/308`);
  await put('redirected/1');
  await until('the feed names the remedy', async () => /final URL/.test((await statusOf('redirected')).error ?? ''));
  await done(`update redirected --to ${hook}/final`);
  await receiver.deliveryOf('redirected/1', ({ url }) => url === '/final');
});

test('the headers of a webhook come from a file, go only to their URL, and their values are shown nowhere', async () => {
  const file = path.join(folder, 'headers');
  const create = `create headed --prefix headed/ --to ${hook}/headed --headers-file ${file} -o json`;
  const shown: unknown[] = [];
  for (const [text, reason] of [
    ['', /found none/],
    ['Bearer unshown', /"Name: value" in line 1/],
    ['A: unshown\nA: unshown', /line 2 repeats an earlier header/],
    ['A: unshown\na: unshown', /a twice/],
    ['Content-Length: unshown', /content-length is reserved/],
    ['unshown/: 1', /expected names/],
    ['A: unshowné', /ASCII/],
    [`A: ${'unshown'.repeat(2000)}`, /at most 16 headers with 8192 bytes/],
  ] as const) {
    fs.writeFileSync(file, text);
    const { err } = await feed(create);
    assert.match(err, reason);
    shown.push(err);
  }
  fs.writeFileSync(file, '\ufeff# the gateway\r\nAuthorization: Bearer unshown\r\n\r\nUser-Agent:a:b \r\n');
  shown.push(await done(create), await done('update headed --new-secret'), await done('show headed'));
  const { sink } = await statusOf('headed');
  const putSink = async (change: object): Promise<number> =>
    (await call('PUT', '/api/v1/feeds/headed', JSON.stringify({ sink: { ...sink, ...change } }))).status;
  assert.equal(await putSink({}), 200);
  assert.equal(await putSink({ url: `${hook}/other` }), 400);
  assert.equal(await putSink({ headers: { a: 'b\r\nc: d' } }), 400);
  assert.equal(await putSink({ url: hook.replace('//', '//a:b@'), headers: { Authorization: 'c' } }), 400);
  await put('headed/1');
  const { headers } = await receiver.deliveryOf('headed/1');
  assert.deepEqual([headers['authorization'], headers['user-agent']], ['Bearer unshown', 'a:b']);

  assert.match((await feed(`update headed --to ${hook}/other`)).err, /does not get the headers/);
  await put('headed/2');
  assert.equal((await receiver.deliveryOf('headed/2')).headers['authorization'], undefined);
  assert.match(await done(`update headed --headers-file ${file} -o json`), /"authorization":"\(hidden\)"/);
  assert.doesNotMatch(await done('update headed --remove-headers -o json'), /headers/);
  assert.doesNotMatch(JSON.stringify([shown, logged, fs.readFileSync(auditLog, 'utf8'), await metrics()]), /unshown/);
});

test('doctor warns of a feed that is lost, far behind or paused for long', () => {
  const statusFor = (state: string, lagSeconds: number): string =>
    findingsOf([{ name: 'a', state, lagSeconds, sink: { type: 'webhook' } } as FeedJson])[0]!.status;
  assert.deepEqual(findingsOf([]), []);
  assert.deepEqual([statusFor('running', 300), statusFor('paused', 3600)], ['ok', 'ok']);
  assert.deepEqual([statusFor('running', 301), statusFor('paused', 3601), statusFor('lost', 1)], Array(3).fill('warn'));
});

test('doctor tells a lost feed of files no --initial, which files refuse', () => {
  const remedyFor = (type: string): string =>
    findingsOf([{ name: 'a', state: 'lost', lagSeconds: 1, sink: { type } } as FeedJson])[0]!.detail;
  assert.match(remedyFor('files'), /resume a --since now`.*cairn export/);
  assert.match(remedyFor('nats'), /resume a --initial`/);
});

test('the table says so if a feed has all keys, and the raw list keeps the empty prefix', async () => {
  await done(`create everything --to ${hook}/everything`, {}, ['--prefix', '']);
  assert.match(await done('list'), /^everything .* \(all keys\) /m);
  assert.match(await done('list -o raw'), /^everything\t\w+\t[\d.]+\t\thttp/m);
  await done('delete everything');
});

test('a file of a secret may have a BOM and CRLF, and the error for an empty one names what belongs in it', async () => {
  const file = path.join(folder, 'saved');
  const secret = `whsec_${Buffer.alloc(32, 9).toString('base64')}`;
  fs.writeFileSync(file, '');
  await fails(`create saved --prefix saved/ --to-file ${file}`, 2, /expected one line with a URL.*found nothing/);
  await fails(`create saved --prefix saved/ --to ${hook} --secret-file ${file}`, 2, /with only the secret/);
  fs.writeFileSync(file, `\ufeff${secret}\r\n`);
  await done(`create saved --prefix saved/ --to ${hook}/saved --secret-file ${file}`);
  await put('saved/1');
  const { body, headers } = await receiver.deliveryOf('saved/1');
  new Webhook(secret).verify(body, headers);
});

test('each mistake has its exit code and names its cause', async () => {
  await done(`create files --prefix files/ --to ${lake}/files`);
  await fails(`create files --prefix files/ --to ${hook}`, 4, /exists; `cairn feed update`.*--new-secret/);
  await fails(`create a --prefix a --to ${folder}/elsewhere`, 4, /--feed-allow/);
  await fails('create a --prefix a', 2, /--to is required/);
  await fails('create a --prefix a --to hooks/cairn', 2, /found no scheme/);
  await fails(`create a --prefix a --to ${nats}`, 2, /a NATS sink requires --subject/);
  await fails(`create a --prefix a --to ${hook} --subject a`, 2, /--subject is for NATS, and this sink is a webhook/);
  await fails(`create a --prefix a --to ${hook} --filter {"a":{"$near":1}}`, 2, /\$near/);
  await fails(`create a --prefix a --to ${hook} --since 1m --initial`, 2, /--initial/);
  await fails(`create a --prefix a --to ${lake}/a --initial`, 2, /initial/);
  await fails(`create a/b --prefix a --to ${hook}`, 2, /name/);
  await fails('update files', 2, /nothing to change/);
  await fails('update files --new-secret', 2, /is for a webhook/);
  for (const word of ['show', 'pause', 'resume', 'delete']) await fails(`${word} none`, 3, /none/);
});

test('the routes refuse members of a wrong type, and a change of the prefix', async () => {
  const sink = JSON.stringify({ type: 'webhook', url: `${hook}/typed` });
  const created = await call('PUT', '/api/v1/feeds/typed', `{"prefix":"typed/","sink":${sink}}`);
  assert.deepEqual([created.status, created.headers.get('cache-control')], [200, 'no-store']);
  for (const member of ['"since":"yesterday"', '"since":-1', '"initial":1', '"maxBytes":"1"', '"prefix":1']) {
    const response = await call('PUT', '/api/v1/feeds/other', `{"prefix":"a","sink":${sink},${member}}`);
    const { detail } = (await response.json()) as { detail: string };
    assert.equal(response.status, 400, member);
    assert.ok(detail.startsWith(`${member.split(':')[0]!}: expected`), detail);
  }
  assert.equal((await call('PUT', '/api/v1/feeds/typed', `{"prefix":"other/","sink":${sink}}`)).status, 409);
});

// This test is the last one, as changes of feeds need a token from here on.
test('the feeds of a user are paused when the call that deletes the user is answered', async () => {
  const callAs = async (token: string, method: string, address: string, json?: object): Promise<{ token: string }> => {
    const headers = { 'Content-Type': 'application/json', ...(token && { Authorization: `Bearer ${token}` }) };
    const response = await fetch(`http://${management}/api/v1/${address}`, {
      method,
      headers,
      ...(json && { body: JSON.stringify(json) }),
    });
    assert.ok(response.ok, `${address}: ${response.status}`);
    return (await response.json()) as { token: string };
  };
  const login = { user: 'root', password: 'a long password' };
  await callAs(fs.readFileSync(path.join(folder, 'data', 'admin-token'), 'utf8').trim(), 'POST', 'auth/init', login);
  const { token } = await callAs('', 'POST', 'auth/login', login);
  await callAs(token, 'PUT', 'auth/users/heir', { roles: ['admin'] });
  await callAs(token, 'PUT', 'feeds/orphan', { prefix: 'orphan/', sink: { type: 'webhook', url: hook } });
  await callAs(token, 'DELETE', 'auth/users/root');
  const { state, error } = await statusOf('orphan');
  assert.deepEqual([state, error], ['paused', 'its user "root" was deleted']);
});
