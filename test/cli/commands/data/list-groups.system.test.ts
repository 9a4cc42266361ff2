import assert from 'node:assert/strict';
import { test } from 'node:test';
import { WatchedNode } from '../../../server/node/watched-node.ts';
import { runCli } from '../../run-cli.ts';

const node = await WatchedNode.shared();

async function ls(...words: readonly string[]): Promise<string[]> {
  const { code, out, err } = await runCli(['ls', ...words, '--endpoints', `127.0.0.1:${node.running.clientPort}`]);
  assert.equal(code, 0, err);
  return out.split('\n').slice(0, -1);
}

test('ls --also groups by the delimiter that comes first in a key, in both directions and over many pages', async (t) => {
  const many = (prefix: string): string[] => Array.from({ length: 600 }, (_, i) => `${prefix}${1000 + i}`);
  const keys = ['a/b:1', 'a/c', 'a:b/1', ...many('photos/'), ...many('plain'), 'user', 'user:', ...many('user:'), 'z'];
  const client = node.client(t);
  await client.batch(keys.map((put) => ({ put, value: 1 })));
  const all = ['a/', 'a:', 'photos/', ...many('plain'), 'user', 'user:', 'z'];
  assert.deepEqual(await ls('--also', ':'), all);
  assert.deepEqual(await ls('--also', ':', '--reverse'), all.toReversed());
  assert.deepEqual(await ls('--also', ':', '--limit', '3'), all.slice(0, 3));
  assert.deepEqual(await ls('a/', '--also', ':'), ['a/b:', 'a/c']);
  assert.deepEqual(await ls('a', '-d', ':'), ['a/b:', 'a/c', 'a:']);
  assert.deepEqual(await ls('a/', '--also', '#', '-o', 'json'), await ls('a/', '-o', 'json'));
  const { revision } = await client.put('a/c', 2);
  await client.put('a/d:1', 1);
  assert.deepEqual(await ls('a/', '--also', ':', '--at', String(revision)), ['a/b:', 'a/c']);
});
