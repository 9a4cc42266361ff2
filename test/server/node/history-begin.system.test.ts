import assert from 'node:assert/strict';
import { test } from 'node:test';
import { revisionAtMs } from '../../../src/base/times.ts';
import { HistoryGoneError } from '../../../src/client/index.ts';
import { runCli, type Ran } from '../../cli/run-cli.ts';
import { WatchedNode } from './watched-node.ts';

const earlier = new Date(Date.now() - 60_000);
const lost = revisionAtMs(earlier.getTime());
const node = await WatchedNode.shared();

function http(path: string, init: RequestInit = {}): Promise<Response> {
  return fetch(`http://127.0.0.1:${node.running.httpPort}/api/v1/${path}`, init);
}

function cairn(...words: readonly string[]): Promise<Ran> {
  return runCli([...words, '--endpoints', `127.0.0.1:${node.running.clientPort}`]);
}

/** The text of a watch up to its first put. */
async function firstPut(path: string): Promise<string> {
  let text = '';
  for await (const chunk of (await http(path)).body!) {
    text += Buffer.from(chunk).toString();
    if (text.includes('event: put')) break;
  }
  return text;
}

test('a revision from before the store is 410 on both protocols, and minRevision can be read', async (t) => {
  const client = node.client(t);
  await client.put('a', 1);
  const answers = [
    await http(`kv/a?at=${lost}`),
    await http(`kv/range?prefix=a&at=${lost}`),
    await http(`watch?key=a&since=${lost}`),
    await http('watch?key=a&initial=true', { headers: { 'Last-Event-ID': String(lost) } }),
  ];
  for (const answer of answers) {
    const { minRevision, storeBegin } = (await answer.json()) as Record<string, number>;
    assert.deepEqual([answer.status, storeBegin], [410, minRevision]);
    const window = await fetch(`http://127.0.0.1:${node.running.managementPort}/api/v1/history-window`);
    assert.deepEqual(await window.json(), { minRevision, storeBegin });
    assert.equal(await client.get('a', { at: minRevision! }), null);
  }
  await assert.rejects(client.get('a', { at: lost }), HistoryGoneError);
  await assert.rejects(client.watch({ key: 'a', since: lost }).next(), HistoryGoneError);
});

test('over HTTP, 0 and a time before the store show it empty, and a watch from there tells everything', async (t) => {
  await node.client(t).put('b', 1);
  for (const when of ['0', earlier.toISOString()]) {
    assert.equal((await http(`kv/b?at=${when}`)).status, 404);
    assert.deepEqual(((await (await http(`kv/range?prefix=b&at=${when}`)).json()) as { items: [] }).items, []);
    assert.match(await firstPut(`watch?key=b&since=${when}`), /event: put/);
  }
});

test('commands show the empty store for an earlier time and say so; they refuse an earlier revision', async (t) => {
  await node.client(t).put('c', 1);
  const printed = { get: '', range: '', ls: '', count: '0\n', export: '{"done":true,"count":0}\n' };
  for (const [command, out] of Object.entries(printed)) {
    const ran = await cairn(command, 'c', '--at', '5m');
    assert.equal(ran.out, out, command);
    assert.match(ran.err, /^The store was created at 20\S+Z, and had no keys before then/, command);
    assert.doesNotMatch(ran.err, /history_gone/, command);
    assert.match(
      (await cairn(command, 'c', '--at', String(lost))).err,
      /^error: history_gone.* before this store began/,
      command,
    );
  }
  assert.match((await cairn('diff', 'c', '1h')).out, /^--- no key .*\n.*\n\+ ?1\n$/);
  assert.match((await cairn('log', 'c')).err, /^The history begins at /);
  assert.match((await cairn('watch', 'c', '--since', '1h', '--limit', '1')).out, /put +c +1/);
});

test('a key is not deleted because of a time before the store: it may have been restored from a backup', async (t) => {
  const client = node.client(t);
  await client.put('d', 1);
  assert.match((await cairn('restore', 'd', '--at', '5m', '--delete')).err, /^error: history_gone/);
  assert.notEqual(await client.get('d'), null);
});
