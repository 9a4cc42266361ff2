import assert from 'node:assert/strict';
import { test } from 'node:test';
import { WatchStream, type WatchOwner } from '../../../../src/server/api/binary/watch-stream.ts';
import { wire } from '../../../../src/encoding/codec/client-protocol.ts';
import type { Service } from '../../../../src/database/service/service.ts';
import type { Change } from '../../../../src/database/watch/change.ts';
import type { WatchEvent } from '../../../../src/database/watch/watch.ts';

const BYTES = new Uint8Array(600 << 10);

function deletion(revision: number): Change {
  const value = { kind: 'delete', revision, partition: 0, position: null } as const;
  return { ...value, bytes: BYTES, keyStart: 0, keyLength: 3, recordStart: 3, recordLength: BYTES.length - 3 };
}

test('Rule watches-in-order: each part of a long list says how far the client is, and takes a credit', async () => {
  const parts: [number[], number][] = [];
  const owner = {
    acceptsPages: true,
    isDraining: false,
    watchBegan: () => undefined,
    defer: async (_bytes, send) => send(),
    sendPart: (_id, { events, revision }) => {
      parts.push([(events ?? []).map((event) => event.revision ?? 0), revision ?? 0]);
    },
  } as Partial<WatchOwner> as WatchOwner;
  const changes = [5, 6, 7, 7, 7, 8].map(deletion);
  const waiting: (WatchEvent | Promise<never>)[] = [{ kind: 'changes', changes, isWhole: true }, new Promise(() => {})];
  const watch = {
    deliveredRevision: 8,
    next: () => Promise.resolve(waiting.shift()!),
    close() {},
    sent() {},
    awaitClient() {},
  };
  const service = { openWatch: () => Promise.resolve(watch) } as unknown as Service;
  const stream = new WatchStream(1, { ranges: [{ startKey: BYTES.subarray(0, 1) }], credits: 2 }, owner);
  stream.start(service, { ranges: [{ startKey: BYTES.subarray(0, 1) }] });
  await new Promise((resolve) => void setImmediate(resolve));
  assert.deepEqual(parts, [
    [[5, 6], 6],
    [[7, 7], 6],
    [[7, 8], 8],
  ]);
  // The client has taken one of three parts.
  stream.more(1);
  assert.equal(waiting.length, 1);
  stream.more(2);
  assert.equal(waiting.length, 0);
});

test('watches of the same changes share their encoded events', async () => {
  const parts: Parameters<WatchOwner['sendPart']>[1][] = [];
  const owner = {
    acceptsPages: true,
    watchBegan: () => undefined,
    sendPart: (_id, part) => void parts.push(part),
  } as Partial<WatchOwner> as WatchOwner;
  const revisions = Array.from({ length: 100 }, (_, i) => i + 1);
  const changes = revisions.map((revision) => ({ ...deletion(revision), recordLength: 1 }));
  const watch = { deliveredRevision: 100, next: () => Promise.resolve({ kind: 'changes', changes }), sent() {} };
  const service = { openWatch: () => Promise.resolve(watch) } as unknown as Service;
  const fields = { ranges: [{ startKey: BYTES.subarray(0, 1) }], credits: 1 };
  for (const id of [1, 2]) new WatchStream(id, fields, owner).start(service, fields);
  await new Promise((resolve) => void setImmediate(resolve));
  assert.equal(parts[0]!.$unknowns![0], parts[1]!.$unknowns![0]);
  const { events } = wire.WatchPart.decode(wire.WatchPart.encode(parts[1]!).finish());
  assert.deepEqual(
    events.map(({ revision }) => Number(revision)),
    revisions,
  );
});
