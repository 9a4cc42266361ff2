import assert from 'node:assert/strict';
import { once } from 'node:events';
import { PassThrough } from 'node:stream';
import { test } from 'node:test';
import type { CairnClient } from '../../../../src/client/index.ts';
import { WatchedNode } from '../../../server/node/watched-node.ts';
import { proxy } from '../../../client/proxy.ts';
import { runCli, type Ran } from '../../run-cli.ts';

const node = await WatchedNode.shared();

function cairnWatch(...words: readonly string[]): Promise<Ran> {
  return runCli(['watch', ...words, '--endpoints', `127.0.0.1:${node.running.clientPort}`]);
}

/** A put, a change to bytes and a delete. Returns the revision before them. */
async function history(client: CairnClient, key: string): Promise<number> {
  const { revision } = await client.putRaw(key, Buffer.from('{\n "n": 1.10 }'), { contentType: 'application/json' });
  await client.put(key, Buffer.from('hi'));
  await client.delete(key);
  return revision - 1;
}

/** Without times and revisions. */
function plain(text: string): string[] {
  return text
    .replaceAll(/\d{4}-\S+Z/g, 'TIME')
    .replaceAll(/"revision":\d+/g, '"revision":7')
    .trimEnd()
    .split('\n');
}

test('each event is a line with time, type, key and value', async (t) => {
  const since = await history(node.client(t), 'a:1');
  const ran = await cairnWatch('a:', '--since', String(since), '--limit', '3');
  assert.deepEqual([ran.code, ran.err], [0, '']);
  assert.deepEqual(plain(ran.out), [
    'TIME  put     a:1  {· "n": 1.10 }',
    'TIME  put     a:1  2 bytes of application/octet-stream',
    'TIME  delete  a:1',
  ]);
});

test('with -o json each event is one object, with --previous what was there before, with -o raw a value', async (t) => {
  const since = String(await history(node.client(t), 'b:1'));
  const json = await cairnWatch('--key', 'b:1', '--since', since, '--limit', '3', '--previous', '-o', 'json');
  const raw = '"valueBase64":"aGk=","contentType":"application/octet-stream"';
  assert.deepEqual(plain(json.out), [
    '{"type":"put","key":"b:1","value":{  "n": 1.10 },"revision":7,"time":"TIME"}',
    `{"type":"put","key":"b:1",${raw},"revision":7,"previous":{  "n": 1.10 },"time":"TIME"}`,
    `{"type":"delete","key":"b:1","revision":7,"previous":{${raw}},"time":"TIME"}`,
  ]);
  const table = await cairnWatch('b:', '--since', since, '--limit', '2', '--previous');
  assert.match(table.out, / 2 bytes of application\/octet-stream {2}\(before: \{· "n": 1.10 \}\)\n$/);
  assert.equal((await cairnWatch('b:', '--since', since, '--limit', '3', '-o', 'raw')).out, '{  "n": 1.10 }\nhi\n\n');
  const keys = await cairnWatch('b:', '--since', since, '--limit', '3', '-o', 'raw', '--keys-only');
  assert.equal(keys.out, 'b:1\nb:1\nb:1\n');
});

test('--until ends the watch when everything up to then is printed', async (t) => {
  const since = String(await history(node.client(t), 'h:1'));
  const all = await cairnWatch('h:', '--since', since, '--until', 'now', '-o', 'json');
  const revisions = [...all.out.matchAll(/"revision":(\d+)/g)].map((match) => match[1]!);
  assert.deepEqual([all.code, revisions.length], [0, 3]);
  const some = await cairnWatch('h:', '--since', since, '--until', revisions[1]!);
  assert.equal(some.out.split('\n').length - 1, 2);
});

test('--until with a time that has passed needs --since or --initial', async (t) => {
  await node.client(t).put('u:1', 1);
  const { code, out, err } = await cairnWatch('u:', '--until', 'now');
  assert.deepEqual([code, out], [2, '']);
  assert.match(err, /^error: --until is not in the future, so --since is required\./);
  assert.equal((await cairnWatch('u:', '--initial', '--until', 'now')).code, 0);
});

test('--progress-seconds rejects what HTTP and the client reject', async () => {
  for (const duration of ['0', '1.5', '2m']) {
    const { code, err } = await cairnWatch('u:', '--progress-seconds', duration);
    assert.equal(code, 2);
    assert.match(err, /whole number of seconds from 1 to 60/);
  }
});

test('--initial prints the state first; several prefixes, or none for all keys', async (t) => {
  const client = node.client(t);
  await client.batch([
    { put: 'c:1', value: 1 },
    { put: 'c:2', value: 2 },
    { put: 'd:1', value: 3 },
  ]);
  const some = await cairnWatch('c:', 'd:', '--initial', '--limit', '3');
  assert.deepEqual(plain(some.out), ['TIME  state   c:1  1', 'TIME  state   c:2  2', 'TIME  state   d:1  3']);
  const key = Buffer.from('d:1').toString('base64');
  const one = await cairnWatch('--key', key, '--key-base64', '--initial', '--limit', '1');
  assert.deepEqual(plain(one.out), ['TIME  state   d:1  3']);
  const watching = cairnWatch('--initial', '--limit', '1000', '-o', 'json', '--keys-only');
  await node.untilWatches(1);
  await client.put('e', 1);
  await client.put('end', 1);
  process.emit('SIGINT');
  const lines = plain((await watching).out);
  const live = lines.findIndex((line) => line.startsWith('{"type":"live","revision":7,'));
  assert.ok(live > 0 && lines.slice(0, live).every((line) => line.startsWith('{"type":"state","key":')));
});

test('Ctrl-C ends a watch with exit code 0, and it leaves nothing behind', async () => {
  await node.untilWatches(0);
  const watching = cairnWatch('f:');
  await node.untilWatches(1);
  process.emit('SIGINT');
  assert.deepEqual(await watching, { code: 0, out: '', bytes: Buffer.alloc(0), err: '' });
  await node.untilWatches(0);
  assert.equal(process.listenerCount('SIGINT'), 0);
});

test('a watch says once on stderr that it stands still, even beyond its timeout, and goes on without a gap', async (t) => {
  let isUp = true;
  const way = await proxy(t, () => (isUp ? node.running.clientPort : 1));
  const client = node.client(t);
  const since = String((await client.put('g:0', 0)).revision);
  const connection = ['--endpoints', `127.0.0.1:${way.port}`, '--timeout-ms', '2s'];
  const stdout = new PassThrough();
  const watching = runCli(['watch', 'g:', '--since', since, '--limit', '2', ...connection], '', {}, stdout);
  // The timeout still applies to a watch that has received nothing.
  await Promise.all([once(stdout, 'data'), client.put('g:1', 1)]);
  isUp = false;
  way.cut();
  await client.put('g:2', 2);
  setTimeout(() => (isUp = true), 5500);
  const { code, out, err } = await watching;
  assert.deepEqual([code, plain(out)], [0, ['TIME  put     g:1  1', 'TIME  put     g:2  2']]);
  assert.match(err, /^warning: the watch is stalled: .*\nThe watch has resumed. Nothing was missed.\n$/);
});

test('a history that is too short: a time begins later and says so, a revision is an error', async (t) => {
  const forgetful = await WatchedNode.forgetful(t);
  const client = forgetful.client(t);
  const { revision } = await client.put('a', 1);
  await client.put('a', 2);
  await forgetful.compact();
  const endpoints = ['--endpoints', `127.0.0.1:${forgetful.running.clientPort}`];
  const exact = await runCli(['watch', 'a', '--since', String(revision), ...endpoints]);
  assert.deepEqual([exact.code, exact.out], [1, '']);
  assert.match(exact.err, /^error: history_gone: the history begins at /);
  const watching = runCli(['watch', 'a', '--since', '1h', '--limit', '1', ...endpoints]);
  await forgetful.untilWatches(1);
  await client.put('a', 3);
  const { code, out, err } = await watching;
  assert.deepEqual([code, plain(out)], [0, ['TIME  put     a  3']]);
  assert.match(err, /^The history begins at 20\S+Z\.\n$/);
});

test('options that contradict each other are exit code 2', async () => {
  for (const words of [
    ['a', '--key', 'b'],
    ['a', '--since', '1h', '--initial'],
    ['a', '--previous', '--keys-only'],
    ['a', '--since', 'yesterday'],
    ['a', '--limit', '0'],
    ['--key', ''],
  ]) {
    const { code, out } = await cairnWatch(...words);
    assert.deepEqual([code, out], [2, ''], words.join(' '));
  }
});
