import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Semaphore } from '../../../../src/base/semaphore.js';
import { userRangeOf } from '../../../../src/database/commands/etcd/layout.js';
import { EventSender } from '../../../../src/database/etcd/watch/events.js';
import { Watcher } from '../../../../src/database/etcd/watch/watcher.js';
import type { Change } from '../../../../src/database/watch/change.js';
import { TOMBSTONE_RECORD } from '../../../../src/storage/lsm/record.js';
import { ALL, nodeOf, WatchWorld } from './watch-world.js';

const PREVIOUS = { value: new Uint8Array(1 << 20), revision: 1, expiresAtMs: 0, contentType: '' };

function deletion(key: string): Change {
  const bytes = Buffer.concat([Buffer.from(key), TOMBSTONE_RECORD]);
  const layout = { bytes, keyStart: 0, keyLength: key.length, recordStart: key.length, recordLength: 1 };
  return { ...layout, kind: 'delete', revision: 2, partition: 0, position: null, previous: PREVIOUS };
}

/** Sends one revision that deletes `count` values of 1 MiB. Resolves with the number of responses. */
async function send(
  world: WatchWorld,
  largeResponses: Semaphore,
  count: number,
  { fragment = false, readMs = 0 } = {},
) {
  const { watches } = nodeOf(world.leader);
  const watch = await watches.open({ ranges: [userRangeOf(ALL)], since: 0, withState: false, withPrevious: true });
  const request = { ...ALL, startRevision: 2, progressNotify: false, filters: [], prevKv: true, watchId: 0, fragment };
  let responses = 0;
  const whenWritable = () => world.cluster.sleep(readMs);
  const stream = { isOpen: true, send: () => void responses++, whenWritable, end: () => assert.fail() };
  const changes = Array.from({ length: count }, (_, i) => deletion(`{etcd}${i}`));
  await new EventSender({ watches, largeResponses }, stream).send(new Watcher(0, watch, 1, request), changes);
  return responses;
}

test('a revision of more than 64 MiB needs fragments', () =>
  WatchWorld.play(1, {}, async (world) => {
    const permits = new Semaphore(1);
    await assert.rejects(send(world, permits, 65), { code: 'history_gone', message: /watch with fragment/ });
    assert.equal(await send(world, permits, 63), 1);
    assert.equal(await send(world, permits, 65, { fragment: true }), 65);
  }));

test('unread large responses delay only other large responses, and only until a timeout', () =>
  WatchWorld.play(1, {}, async (world) => {
    const permits = new Semaphore(1);
    const slow = send(world, permits, 5, { readMs: 40_000 });
    await world.cluster.sleep(100);
    assert.equal(await send(world, permits, 3), 1);
    await assert.rejects(send(world, permits, 5), { code: 'history_gone', message: /slow clients/ });
    assert.deepEqual(await Promise.all([slow, send(world, permits, 5)]), [1, 1]);
  }));
