import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { ByteWriter } from '../../../src/encoding/codec/items/byte-writer.ts';
import { addKey, joinChunks } from '../../../src/streams/backup/write/backup-chunks.ts';
import { compareBytes } from '../../../src/base/bytes.ts';
import type { Cursor } from '../../../src/storage/lsm/cursor.ts';
import type { BackupChunk } from '../../../src/database/reads/backup-chunks/chunk-rpc.ts';

/** What a node answers that has these keys: at least one from `start` on, and up to `most`. */
function chunkOf(own: readonly Buffer[], start: Uint8Array, most: number): BackupChunk {
  const rest = own.filter((key) => compareBytes(key, start) >= 0);
  const keys = new ByteWriter(1);
  const lines = rest.slice(0, most).map((key) => `${key.toString('hex')}\n`);
  rest.slice(0, most).forEach((key, i) => {
    addKey(keys, { key, keyStart: 0, keyLength: key.length } as unknown as Cursor, lines[i]!.length);
  });
  return { keys: keys.view(), lines: Buffer.from(lines.join('')), next: rest[most] ?? null };
}

test('chunks of several nodes become one list of all keys in their order, whatever each node has and reads', async () => {
  const key = fc.tuple(fc.uint8Array({ minLength: 1, maxLength: 3 }), fc.nat(2), fc.integer({ min: 1, max: 5 }));
  await fc.assert(
    fc.property(fc.uniqueArray(key, { selector: ([bytes]) => bytes.join() }), (keys) => {
      const sorted = keys.map(([bytes]) => Buffer.from(bytes)).sort(compareBytes);
      const nodeOf = new Map(keys.map(([bytes, node]) => [Buffer.from(bytes).toString('hex'), node]));
      const owns = [0, 1, 2].map((node) => sorted.filter((each) => nodeOf.get(each.toString('hex')) === node));
      const found: string[] = [];
      let next: Uint8Array | null = new Uint8Array(0);
      for (let round = 0; next !== null; round++) {
        assert.ok(round <= keys.length, 'each round has a key');
        const start: Uint8Array = next;
        const part = joinChunks(owns.map((own, node) => chunkOf(own, start, 1 + ((round + node) % 3))));
        const lines = Buffer.from(part.lines).toString().split('\n').slice(0, -1);
        assert.equal(lines.length, part.count);
        found.push(...lines);
        next = part.next;
      }
      assert.deepEqual(
        found,
        sorted.map((each) => each.toString('hex')),
      );
    }),
  );
});
