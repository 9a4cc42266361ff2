import assert from 'node:assert/strict';
import { test } from 'node:test';
import { userRangeOf } from '../../../../src/database/commands/etcd/layout.ts';
import type { Outgoing } from '../../../../src/database/etcd/streams.ts';
import { EventSender } from '../../../../src/database/etcd/watch/events.ts';
import { Watcher } from '../../../../src/database/etcd/watch/watcher.ts';
import type { Change } from '../../../../src/database/watch/change.ts';
import type { SharedBytes } from '../../../../src/ports/grpc.ts';
import { TOMBSTONE_RECORD } from '../../../../src/storage/lsm/record.ts';
import { ALL, nodeOf, WatchWorld } from './watch-world.ts';

const PREVIOUS = { value: new Uint8Array(1 << 20), revision: 1, expiresAtMs: 0, contentType: '' };

function deletion(key: string): Change {
  const bytes = Buffer.concat([Buffer.from(key), TOMBSTONE_RECORD]);
  const layout = { bytes, keyStart: 0, keyLength: key.length, recordStart: key.length, recordLength: 1 };
  return { ...layout, kind: 'delete', revision: 2, partition: 0, position: null, previous: PREVIOUS };
}

/** One revision that deletes `count` values of 1 MiB. */
const deletions = (count: number) => Array.from({ length: count }, (_, i) => deletion(`{etcd}${i}`));

/** Resolves with the responses, which stay unread. */
async function send(world: WatchWorld, changes: readonly Change[], fragment = false) {
  const { watches } = nodeOf(world.leader);
  const watch = await watches.open({ ranges: [userRangeOf(ALL)], since: 0, withState: false, withPrevious: true });
  const request = { ...ALL, startRevision: 2, progressNotify: false, filters: [], prevKv: true, watchId: 0, fragment };
  const responses: SharedBytes[] = [];
  const stream = {
    isOpen: true,
    send({ encoded }: Outgoing<object>) {
      responses.push(encoded!);
      if (fragment) encoded!.release();
    },
    whenWritable: () => null,
    end: () => assert.fail(),
  };
  await new EventSender(watches, stream).send(new Watcher(0, watch, 1, request), changes);
  return responses;
}

test('a revision of more than 64 MiB needs fragments', () =>
  WatchWorld.play(1, {}, async (world) => {
    await assert.rejects(send(world, deletions(65)), {
      code: 'history_gone',
      message: /watch with the option "fragment"/,
    });
    assert.equal((await send(world, deletions(65), true)).length, 65);
    assert.equal(nodeOf(world.leader).memory.usedBytes, 0);
    assert.equal((await send(world, deletions(63))).length, 1);
  }));

test('Rule memory-is-budgeted: watchers share encoded events, which count once until the last client has read them', () =>
  WatchWorld.play(1, {}, async (world) => {
    const { memory } = nodeOf(world.leader);
    const changes = deletions(5);
    const responses = (await Promise.all([1, 2, 3].map(() => send(world, changes)))).flat();
    assert.equal(new Set(responses.map(({ chunks }) => chunks)).size, 1);
    for (const response of responses) {
      assert.equal(Math.round(memory.usedBytes / 2 ** 20), 5);
      response.release();
    }
    assert.equal(memory.usedBytes, 0);
  }));

test('a watcher waits for memory without a timeout', () =>
  WatchWorld.play(1, {}, async (world) => {
    const { memory } = nodeOf(world.leader);
    memory.share('response').resize(memory.maxBytes);
    const [unread] = await send(world, deletions(2));
    const waiting = send(world, deletions(2));
    assert.equal(await Promise.race([waiting, world.cluster.sleep(70_000)]), undefined);
    unread!.release();
    assert.equal((await waiting).length, 1);
  }));
