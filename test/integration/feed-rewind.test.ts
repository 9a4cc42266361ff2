import assert from 'node:assert/strict';
import { cpSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { runInNewContext } from 'node:vm';
import { gunzipSync } from 'node:zlib';
import type { FeedJson } from '../../src/base/feed-json.ts';
import { read } from '../docs/pages.ts';
import { startReceiver } from '../platform/sinks/receiver.ts';
import { afterwards, SMALL, temporaryDirectory, until } from './data-directory.ts';
import { startInProcess } from './node-in-process.ts';

test('Rule feeds-notice-a-rewind: files and the receiver of the guide stop a feed whose data went back', async (t) => {
  const handled: string[] = [];
  const [code] = /^const positions.*?^}$/ms.exec(read('docs/examples/receiver.mjs'))!;
  const log = (type: string, key: string): number => handled.push(`${type} ${key}`);
  const handle = runInNewContext(`${code}; handle`, { console: { log } }) as (batch: unknown) => void;
  const { url, received } = await startReceiver(t, (response) => {
    try {
      handle((JSON.parse(received.at(-1)!.body) as { data: unknown }).data);
      response.end();
    } catch {
      response.writeHead(400).end();
    }
  });
  const [original, copy, lake] = [temporaryDirectory(t), temporaryDirectory(t), temporaryDirectory(t)];
  const flags = [...SMALL, '--partitions', '2', '--feed-allow', `${url},${lake}`];
  let node = await startInProcess(original, flags);
  afterwards(t, () => node.stop());
  const call = async (method: string, path: string, json?: object): Promise<FeedJson> => {
    const init = {
      method,
      headers: { 'Content-Type': 'application/json' },
      ...(json && { body: JSON.stringify(json) }),
    };
    const response = await fetch(`http://127.0.0.1:${node.managementPort}/api/v1/${path}`, init);
    assert.ok(response.ok, `${method} ${path}: ${response.status}`);
    return (await response.json()) as FeedJson;
  };
  const feed = (name: string): Promise<FeedJson> => call('GET', `feeds/${name}`);
  const delivered = async ({ revision }: { revision: number }): Promise<void> => {
    for (const name of ['files', 'hook'])
      await until(`${name} has delivered`, async () => (await feed(name)).revision >= revision);
  };
  const linesIn = (folder: string): string =>
    readdirSync(join(lake, folder, 'changes'))
      .map((name) => gunzipSync(readFileSync(join(lake, folder, 'changes', name))).toString())
      .join('');

  await call('PUT', 'feeds/files', { prefix: '', maxBytes: 1, sink: { type: 'files', address: join(lake, 'old') } });
  await call('PUT', 'feeds/hook', { prefix: '', sink: { type: 'webhook', url } });
  await delivered(await call('PUT', 'kv/kept', { value: 1 }));
  await node.stop();
  cpSync(original, copy, { recursive: true });
  node = await startInProcess(original, flags);
  await delivered(await call('PUT', 'kv/lost', { value: 1 }));
  await node.stop();

  node = await startInProcess(copy, flags);
  await until('the feed of files pauses without a write', async () => (await feed('files')).state === 'paused');
  assert.match((await feed('files')).error!, /an older copy of its data; choose a new folder/);
  const written = await call('PUT', 'kv/new', { value: 1 });
  await until('the receiver refuses', async () => (await feed('hook')).state === 'retrying');

  await call('PUT', 'feeds/files', { sink: { type: 'files', address: join(lake, 'new') } });
  await call('POST', 'feeds/files/resume');
  await call('POST', 'feeds/hook/resume', { initial: true });
  await delivered(written);
  assert.deepEqual(handled, ['put kept', 'put lost', 'state kept', 'state new']);
  assert.deepEqual([linesIn('old').match(/lost|new/g), linesIn('new').match(/lost|new/g)], [['lost'], ['new']]);
});
