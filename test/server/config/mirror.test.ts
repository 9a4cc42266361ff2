import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { IDENTITY_FILE } from '../../../src/replication/cluster/members/node-identity.ts';
import { loadConfig } from '../../../src/server/config/load.ts';
import type { Config } from '../../../src/server/config/options.ts';
import { temporaryDirectory } from '../../integration/data-directory.ts';

const FROM = { 'mirror-from': 'eu1:9090', 'data-dir': '/nowhere/cairn' };

function load(flags: Record<string, string>, environment: Record<string, string> = {}): Config {
  return loadConfig({ flags, environment });
}

function sizes({ partitions, memtableSizeBytes, blockCacheSizeBytes }: Config): number[] {
  return [partitions, memtableSizeBytes >> 20, blockCacheSizeBytes >> 20];
}

test('an edge is small by default, and a standby is not', () => {
  assert.deepEqual(sizes(load(FROM)), [1, 8, 16]);
  assert.deepEqual(sizes(load({ ...FROM, standby: 'us' })), [0, 100, 256]);
  assert.deepEqual(
    [load(FROM).workers, load(FROM).scanWorkers, load({ ...FROM, workers: '3' }).scanWorkers],
    [1, 1, 3],
  );
  const segmentMb = (flags: object): number => load({ ...FROM, ...flags }).logSegmentSizeBytes >> 20;
  assert.deepEqual([{}, { standby: 'us' }, { 'log-segment-size-mb': '64' }].map(segmentMb), [18, 64, 64]);
  assert.equal(load(FROM).mirrorMaxStalenessMs, Infinity);
});

test('explicit sizes win over those of an edge, also where they equal the usual default', () => {
  const config = load({ ...FROM, partitions: '64', 'memtable-size-mb': '100' }, { CAIRN_BLOCK_CACHE_SIZE_MB: '256' });
  assert.deepEqual(sizes(config), [64, 100, 256]);
});

test('an edge keeps the partitions of its data directory, and takes those of a cluster that it joins', (t) => {
  const directory = temporaryDirectory(t);
  writeFileSync(join(directory, IDENTITY_FILE), '{"partitions":4}\n');
  assert.equal(load({ ...FROM, 'data-dir': directory }).partitions, 4);
  assert.equal(load({ ...FROM, join: 'e1:9091' }).partitions, 0);
});

test('a file may list the addresses and the prefixes', (t) => {
  const file = join(temporaryDirectory(t), 'cairn.yaml');
  writeFileSync(file, 'mirror-from: [eu1:9090, "[::1]:9092"]\nmirror-prefix:\n  - flags/\n  - config/\n');
  const { mirrorFrom, mirrorPrefixes } = loadConfig({ flags: {}, environment: {}, file });
  assert.deepEqual(mirrorFrom, [
    { host: 'eu1', port: 9090 },
    { host: '::1', port: 9092 },
  ]);
  assert.deepEqual(mirrorPrefixes, ['config/', 'flags/']);
});

test('prefixes that name the same keys give the same list', () => {
  assert.deepEqual(load({ ...FROM, 'mirror-prefix': 'b/, a/x,a/,b/,' }).mirrorPrefixes, ['a/', 'b/']);
});

test('wrong options of a mirror are refused with their cause', () => {
  const many = (count: number): string => Array.from({ length: count }, (_, i) => `p${i}/`).join(',');
  assert.equal(load({ ...FROM, 'mirror-prefix': many(100) }).mirrorPrefixes.length, 100);
  const refusals: readonly (readonly [Record<string, string>, RegExp])[] = [
    [{ 'mirror-from': 'eu1' }, /^--mirror-from: expected client ports of the source as host:9090.*found "eu1"$/],
    [{ 'mirror-from': '' }, /^--mirror-from: expected client ports/],
    [{ 'mirror-from': 'https://ann:secret@eu1:9090' }, /found a URL; --mirror-ca turns on TLS$/],
    [{ ...FROM, 'mirror-prefix': many(101) }, /^--mirror-prefix: expected at most 100 prefixes, found 101$/],
    [{ ...FROM, 'mirror-prefix': '' }, /^--mirror-prefix: the prefix is empty/],
    [{ ...FROM, 'mirror-prefix': 'é'.repeat(2049) }, /at most 4096 bytes, found one of 4098$/],
    [{ ...FROM, 'mirror-ca': '' }, /^--mirror-ca: expected a path/],
    [{ ...FROM, 'mirror-max-staleness': '500ms' }, /^--mirror-max-staleness: expected a duration of at least 2000ms/],
    [{ ...FROM, standby: 'a b' }, /^--standby: expected 1 to 63 letters/],
    [{ ...FROM, standby: 'us', 'mirror-prefix': 'a/' }, /^--standby and --mirror-prefix: set only one of them/],
    ...['mirror-token-file', 'mirror-prefix', 'mirror-ca', 'mirror-max-staleness', 'standby'].map(
      (flag) => [{ [flag]: '5m' }, new RegExp(`^--${flag} requires --mirror-from$`)] as const,
    ),
  ];
  for (const [flags, message] of refusals) assert.throws(() => load(flags), { code: 'configuration', message });
});

test('a new mirror whose token would cross the network without TLS starts only with --insecure', (t) => {
  const flags = { ...FROM, 'mirror-token-file': 't' };
  const refused = { code: 'configuration', message: /would go to eu1 as plain text.*--mirror-ca.*--insecure/ };
  assert.throws(() => load(flags), refused);
  assert.throws(() => load({ ...flags, 'mirror-from': 'localhost:9090,eu1:9090' }), refused);
  load({ ...flags, 'mirror-ca': 'ca.crt' });
  load({ ...flags, insecure: 'true' });
  load({ ...flags, 'mirror-from': 'localhost:9090,[::1]:9090' });
  const directory = temporaryDirectory(t);
  writeFileSync(join(directory, IDENTITY_FILE), '{"partitions":1}');
  load({ ...flags, 'data-dir': directory });
});
