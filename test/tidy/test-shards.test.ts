import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import test from 'node:test';
import { pathToFileURL } from 'node:url';
import { projectRoot } from './source-tree.ts';

interface TestShards {
  readonly SHARD_COUNT: number;
  readonly IN_EVERY_SHARD: readonly string[];
  readonly isInShard: (file: string, shard: number | 'all') => boolean;
}

const script = pathToFileURL(path.join(projectRoot(), 'scripts/test-shards.mjs'));
const { SHARD_COUNT, IN_EVERY_SHARD, isInShard } = (await import(script.href)) as TestShards;
const files = fs
  .readdirSync(path.join(projectRoot(), 'test'), { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.test.ts'))
  .map((file) => `test/${file}`)
  .toSorted();
const numbers = Array.from({ length: SHARD_COUNT }, (_, i) => i + 1);

test('a test file is in exactly one shard, unless it is listed for every shard', () => {
  for (const file of files) {
    const isListed = IN_EVERY_SHARD.some((start) => file.startsWith(`test/${start}`));
    assert.equal(numbers.filter((shard) => isInShard(file, shard)).length, isListed ? SHARD_COUNT : 1, file);
    assert.ok(isInShard(file, 'all'), file);
  }
});

test('each path that is listed for every shard has a test file', () => {
  const unused = IN_EVERY_SHARD.filter((start) => !files.some((file) => file.startsWith(`test/${start}`)));
  assert.deepEqual(unused, []);
});

test('the shards have similar numbers of files', () => {
  const sizes = numbers.map((shard) => files.filter((file) => isInShard(file, shard)).length);
  assert.ok(Math.max(...sizes) < 1.3 * Math.min(...sizes), `found ${sizes.join(', ')}; choose another HASH_BYTE`);
});

test('the workflow runs every shard', () => {
  const workflow = fs.readFileSync(path.join(projectRoot(), '.github/workflows/ci.yml'), 'utf8');
  assert.deepEqual(/shard: \[.*\]/.exec(workflow)?.[0].match(/\d+/g)?.map(Number), numbers);
});
