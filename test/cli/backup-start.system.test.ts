import assert from 'node:assert/strict';
import { once } from 'node:events';
import fs from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { json } from 'node:stream/consumers';
import { test } from 'node:test';
import { keyLine } from '../../src/encoding/codec/encryption-keys.ts';
import { testKey } from '../encoding/codec/test-keys.ts';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { WatchedNode } from '../server/node/watched-node.ts';
import { BUCKET, CREDENTIALS, REGION, S3Server } from '../platform/backup/s3-server.ts';
import { runCli, type Ran } from './run-cli.ts';

const node = await WatchedNode.shared();
const PLACE = `s3://${BUCKET}/p`;

function backup(variables: Readonly<Record<string, string>>, ...words: readonly string[]): Promise<Ran> {
  const management = ['--management', `127.0.0.1:${node.running.managementPort}`];
  return runCli(['backup', ...words, ...management], '', { HOME: '/nonexistent', ...variables });
}

test('a backup goes to the store that the shell names, and start and status print it', async (t) => {
  const store = await S3Server.start();
  t.after(() => store.close());
  const folder = temporaryDirectory(t);
  const [secret, config] = [path.join(folder, 'secret'), path.join(folder, 'config')];
  fs.writeFileSync(secret, CREDENTIALS.secretAccessKey);
  const services = `[services own]\ns3 =\n  endpoint_url = ${store.endpoint}\n`;
  fs.writeFileSync(config, `[default]\nregion = ${REGION}\nservices = own\n${services}`);
  const keys = ['--access-key-id', CREDENTIALS.accessKeyId, '--secret-key-file', secret];
  for (const shell of [{ AWS_ENDPOINT_URL: store.endpoint, AWS_REGION: REGION }, { AWS_CONFIG_FILE: config }]) {
    const { code, err } = await backup(shell, 'start', PLACE, ...keys);
    assert.equal(code, 0, err);
    assert.ok(err.startsWith(`the backup to ${PLACE} at ${store.endpoint} has begun`), err);
    assert.ok(store.objects.has('p/cairn-backup.json'));
    assert.ok((await backup({}, 'status')).out.includes(`\nendpoint: ${store.endpoint}\n`));
  }
  await backup({}, 'stop');
});

test('a repeated start keeps omitted options, and a stop keeps the retention', async (t) => {
  const [store, other] = [await S3Server.start(), await S3Server.start()];
  t.after(() => Promise.all([store.close(), other.close()]));
  const secret = path.join(temporaryDirectory(t), 'secret');
  fs.writeFileSync(secret, CREDENTIALS.secretAccessKey);
  const start = async (...words: readonly string[]): Promise<unknown[]> => {
    const { code, out, err } = await backup({}, 'start', ...words, '-o', 'json');
    assert.equal(code, 0, err);
    const { keep, baseEverySeconds, key, endpoint } = JSON.parse(out) as Record<string, unknown>;
    return [keep, baseEverySeconds, key, endpoint];
  };
  const { endpoint } = store;
  const keys = ['--access-key-id', CREDENTIALS.accessKeyId, '--secret-key-file', secret];
  await start(PLACE, '--s3-endpoint', endpoint, '--s3-region', REGION, ...keys, '--keep', '90d', '--key', 'plain');
  assert.deepEqual(await start(`${PLACE}/`, '--base-every', '1h'), ['90d', 3600, 'plain', endpoint]);
  assert.deepEqual(await start(PLACE, '--s3-endpoint', `${endpoint}/`), ['90d', 3600, 'plain', endpoint]);
  assert.deepEqual(await start(`${PLACE}-2`, '--keep', '60d'), ['60d', 3600, undefined, endpoint]);

  const moved = await backup({}, 'start', PLACE, '--s3-endpoint', other.endpoint);
  assert.match(moved.err, /no credentials for S3/);
  assert.deepEqual(other.requests, []);

  await backup({}, 'stop');
  assert.deepEqual(await start(temporaryDirectory(t)), ['60d', 86_400, undefined, undefined]);
  await backup({}, 'stop');
});

test('when the nodes have no keys for S3, start says that it is not this shell that lacks them', async (t) => {
  const store = await S3Server.start();
  t.after(() => store.close());
  const shell = { AWS_ENDPOINT_URL: store.endpoint, AWS_ACCESS_KEY_ID: 'a', AWS_SECRET_ACCESS_KEY: 'b' };
  const { code, err } = await backup(shell, 'start', PLACE);
  assert.equal(code, 2, err);
  assert.match(err, /^error: the nodes have no credentials for S3\. .* credentials of your shell/);
});

test("a profile's addressing style goes to the cluster", async (t) => {
  let sent: Promise<unknown> | undefined;
  const management = createServer((request, response) => {
    sent = json(request);
    response.end(JSON.stringify({ address: PLACE, state: 'starting' }));
  });
  await once(management.listen(0, '127.0.0.1'), 'listening');
  t.after(() => management.close());
  const config = path.join(temporaryDirectory(t), 'config');
  fs.writeFileSync(config, '[default]\nendpoint_url = https://store.example\ns3 =\n  addressing_style = virtual\n');
  const words = ['backup', 'start', PLACE, '--management', `127.0.0.1:${(management.address() as AddressInfo).port}`];
  const { code, err } = await runCli(words, '', { HOME: '/nonexistent', AWS_CONFIG_FILE: config });
  assert.equal(code, 0, err);
  assert.equal(((await sent) as { addressing?: string }).addressing, 'virtual');
});

test('the store of the shell does not matter for a folder', async (t) => {
  const { code, err } = await backup({ AWS_ENDPOINT_URL: 'no URL' }, 'start', temporaryDirectory(t));
  assert.equal(code, 0, err);
  await backup({}, 'stop');
});

test('a key that the node lacks is refused, and leaves the target empty', async (t) => {
  const folder = temporaryDirectory(t);
  const { code, err } = await backup({}, 'start', folder, '--key', '3fa94c21');
  assert.match(err, /every node needs encryption key 3fa94c21 to run the backup, and node \S+ lacks it/);
  assert.notEqual(code, 0);
  assert.deepEqual(fs.readdirSync(folder), []);
});

test('a key in place of its id is refused, and not repeated', async (t) => {
  const [address, key] = [temporaryDirectory(t), keyLine(testKey(1))];
  const { code, err } = await backup({}, 'start', address, '--key', key);
  const response = await fetch(`http://127.0.0.1:${node.running.managementPort}/api/v1/backup`, {
    method: 'PUT',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ address, key }),
  });
  assert.deepEqual([code, response.status], [2, 400]);
  for (const text of [err, await response.text()]) {
    assert.match(text, /expected the id of an encryption key/);
    assert.ok(!text.includes(key.slice(10, 20)), text);
  }
});

test('a command that finds no credentials ends as for wrong usage', async (t) => {
  const store = await S3Server.start();
  t.after(() => store.close());
  const variables = { HOME: '/nonexistent', AWS_ENDPOINT_URL: store.endpoint };
  const { code, err } = await runCli(['backup', 'list', PLACE], '', variables);
  assert.match(err, /cannot get credentials for S3/);
  assert.equal(code, 2);
});
