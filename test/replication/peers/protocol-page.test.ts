import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { HIGHEST_VERSION } from '../../../src/base/versions.ts';
import { PEER_MAJOR, peerWire } from '../../../src/encoding/codec/peer-protocol.ts';

function read(file: string): string {
  return readFileSync(new URL(`../../../${file}`, import.meta.url), 'utf8');
}

const page = read('src/replication/peers/PEER-PROTOCOL.md');

test('the page of the peer protocol and its proto file name the version of the code', () => {
  for (const text of [page, read('proto/peer.proto')]) {
    assert.equal(/version (\d+\.\d+)/.exec(text)?.[1], `${PEER_MAJOR}.${HIGHEST_VERSION}`);
  }
});

test('the page lists every RPC with its number', () => {
  const listed = Array.from(page.matchAll(/^\| (\d+) \| `(\w+)` \|/gm), ([, number, name]) => [name, Number(number)]);
  assert.deepEqual(
    listed,
    Object.entries(peerWire.Rpc).filter(([, number]) => Number(number) > 0),
  );
});

test('the page lists every code of a refusal', () => {
  const codes = Array.from(read('src/replication/peers/refusal.ts').matchAll(/^ {2}\| '(\w+)'/gm), ([, code]) => code);
  const rows = page.slice(page.indexOf('| code | why |')).split('\n\n')[0]!.split('\n');
  const listed = rows.flatMap((row) => row.split('|')[1]!.match(/(?<=`)\w+(?=`)/g) ?? []);
  assert.deepEqual(new Set(listed), new Set(codes));
});
