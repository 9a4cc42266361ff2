import assert from 'node:assert/strict';
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { gunzipSync } from 'node:zlib';
import { claim } from '../../../../src/streams/backup/ownership.ts';
import { claimFolder, FileSender } from '../../../../src/streams/feeds/sinks/file-sender.ts';
import { openTarget } from '../../../../src/platform/backup/open-target.ts';
import { NodeSinks } from '../../../../src/platform/sinks/node-sinks.ts';
import type { FilesSpec } from '../../../../src/ports/sink.ts';
import { temporaryDirectory, until } from '../../../integration/data-directory.ts';
import { PromptClock } from '../../../platform/backup/prompt-clock.ts';
import { failureOf, startReceiver, UNSHOWN } from '../../../platform/sinks/receiver.ts';

const OWNER = { clusterId: 'c1', feed: 'orders' };
const ALL_KEYS = { prefix: '', filter: null };
const LINES = Buffer.from('{"key":"a","value":1,"revision":7}\n');
const NO_AWS = { AWS_CONFIG_FILE: '/nonexistent/config', AWS_SHARED_CREDENTIALS_FILE: '/nonexistent/credentials' };

function sinksOf(t: TestContext, allow: string[], clock = new PromptClock()): NodeSinks {
  return new NodeSinks({ allow, dataDir: temporaryDirectory(t), clock, environment: NO_AWS });
}

function files(...parts: string[]): FilesSpec {
  return { type: 'files', address: join(...parts) };
}

function bucketAt(endpoint: string): FilesSpec {
  return { type: 'files', address: 's3://lake/a', endpoint, accessKeyId: 'key-id', secretAccessKey: UNSHOWN };
}

test('a feed gets its folder below the allowed one, and writes files as a backup names them', async (t) => {
  const top = temporaryDirectory(t);
  const [sinks, spec] = [sinksOf(t, [top]), files(top, 'a/b')];
  await claimFolder(sinks, spec, OWNER);
  await claimFolder(sinks, spec, OWNER);
  const sender = new FileSender(sinks, spec, OWNER, ALL_KEYS);
  await sender.send(LINES, 5, 9, [9]);
  await sender.send(LINES, 5, 9, [9]);
  const name = 'changes/0000000000000005-0000000000000009.ndjson.gz';
  assert.deepEqual(readdirSync(spec.address, { recursive: true }).sort(), [
    'cairn-backup.json',
    'cairn-feed.json',
    'changes',
    name,
  ]);
  assert.deepEqual(gunzipSync(readFileSync(join(spec.address, name))), LINES);
  sender.close();
  assert.match((await failureOf(sender.send(LINES, 9, 10, [10]))).message, /the feed was stopped/);
});

test('a backup and a feed, or two feeds, never share a folder', async (t) => {
  const top = temporaryDirectory(t);
  const sinks = sinksOf(t, [top]);
  const startBackup = (name: string): Promise<void> => claim(openTarget(join(top, name)), { clusterId: 'c1', id: 'b' });
  mkdirSync(join(top, 'backup'));
  await startBackup('backup');
  await claimFolder(sinks, files(top, 'feed'), OWNER);
  await assert.rejects(startBackup('feed'), { code: 'backup_refused', message: /contains the files of a feed/ });
  for (const [name, owner, message] of [
    ['backup', OWNER, /backup has a backup/],
    ['backup/settings/a', OWNER, /is inside .*backup, which has a backup/],
    ['feed', { ...OWNER, feed: 'other' }, /the files of another feed/],
    ['feed', { ...OWNER, clusterId: 'c2' }, /a feed of another cluster/],
  ] as const) {
    await assert.rejects(claimFolder(sinks, files(top, name), owner), { code: 'feed_refused', message });
    await failureOf(new FileSender(sinks, files(top, name), owner, ALL_KEYS).send(LINES, 1, 2, [2]));
  }
  for (const name of ['backup', 'feed']) assert.deepEqual(readdirSync(join(top, name)), ['cairn-backup.json']);
});

test('nothing is written to a folder that is not mounted, through a new link, or by a node that may not', async (t) => {
  const [top, outside] = [temporaryDirectory(t), temporaryDirectory(t)];
  const [sinks, spec] = [sinksOf(t, [top]), files(top, 'a')];
  await claimFolder(sinks, spec, OWNER);
  const problem = async (sender: FileSender): Promise<string> =>
    (await failureOf(sender.send(LINES, 1, 2, [2]))).message;
  assert.match(
    await problem(new FileSender(sinksOf(t, []), spec, OWNER, ALL_KEYS)),
    /--feed-allow of this node is empty/,
  );
  const sender = new FileSender(sinks, spec, OWNER, ALL_KEYS);
  symlinkSync(outside, join(top, 'a/changes'));
  assert.match(await problem(sender), /is a link to/);
  rmSync(join(top, 'a/changes'));
  renameSync(spec.address, join(outside, 'a'));
  assert.match(await problem(sender), /is missing; mount the feed's folder on this node, .* update \S+ --to \//);
  assert.deepEqual(readdirSync(top), []);
  symlinkSync(join(outside, 'a'), spec.address);
  assert.match(await problem(sender), /a symbolic link leads out/);
  assert.deepEqual(readdirSync(outside, { recursive: true }).sort(), ['a', 'a/cairn-backup.json', 'a/cairn-feed.json']);
});

test("a store's redirect is not followed, and its answers are bounded and never shown", async (t) => {
  const xml = `<Error><Code>&#x110000;${UNSHOWN}</Code><Message>${UNSHOWN}</Message><Region>${UNSHOWN}</Region></Error>`;
  for (const [status, body, expected] of [
    [307, '', /\(status 307\)$/],
    [400, xml, /\(status 400\)$/],
    [200, UNSHOWN, /has a backup/],
    [200, UNSHOWN.repeat(20_000), /the response has more than 65536 bytes/],
  ] as const) {
    const { url, received } = await startReceiver(t, (response) =>
      response.writeHead(status, { location: '/b' }).end(body),
    );
    const sender = new FileSender(sinksOf(t, ['s3://lake', url]), bucketAt(url), OWNER, ALL_KEYS);
    assert.match((await failureOf(sender.send(LINES, 1, 2, [2]))).message, expected);
    assert.deepEqual(new Set(received.map((each) => each.url)), new Set(['/lake/a/cairn-backup.json']));
  }
});

test('a store that is not allowed gets no connection, and one that hangs loses it at close', async (t) => {
  const { url, received, sockets } = await startReceiver(t, () => {});
  const refused = new FileSender(sinksOf(t, ['s3://lake']), bucketAt(url), OWNER, ALL_KEYS);
  assert.match((await failureOf(refused.send(LINES, 1, 2, [2]))).message, /is not allowed/);
  assert.equal(sockets.length, 0);
  const sender = new FileSender(sinksOf(t, ['s3://lake', url]), bucketAt(url), OWNER, ALL_KEYS);
  const failure = failureOf(sender.send(LINES, 1, 2, [2]));
  await until('the request has come', () => received.length === 1);
  sender.close();
  assert.match((await failure).message, /the feed was stopped/);
  await until('the connection is closed', () => sockets[0]!.closed);
});

test('a file that passes the newest change of the folder must have it, unless the feed selects other keys', async (t) => {
  const top = temporaryDirectory(t);
  const [sinks, spec] = [sinksOf(t, [top]), files(top, 'a')];
  await claimFolder(sinks, spec, OWNER);
  const send = (revisions: number[], selection = ALL_KEYS): Promise<void> =>
    new FileSender(sinks, spec, OWNER, selection).send(LINES, 1, revisions.at(-1)!, revisions);
  for (const revisions of [[3, 5], [3, 5, 7], [3]]) await send(revisions);
  assert.ok((await failureOf(send([3, 5, 9]))).isGone);
  assert.equal(readdirSync(join(spec.address, 'changes')).length, 3);
  await send([9], { prefix: 'other/', filter: null });
});
