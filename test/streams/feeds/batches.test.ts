import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { Batches, type Batch } from '../../../src/streams/feeds/batches.ts';
import type { Feed } from '../../../src/streams/feeds/definition.ts';
import type { Change } from '../../../src/database/watch/change.ts';
import type { SentBatch } from './feed-world.ts';

const FROM = 1000;

function batchesOf(maxBytes: number, maxRevisionBytes = Infinity): Batches {
  const feed = { name: 'f', run: 1, keysOnly: false, maxBytes, sink: { type: 'webhook' } } as Feed;
  return new Batches(feed, { revision: FROM, batchRevision: FROM, stateFrom: null }, maxRevisionBytes);
}

function changeOf(kind: 'delete' | 'expire', key: string, revision: number): Change {
  const bytes = Buffer.from(key);
  const position = kind === 'expire' ? bytes : null;
  const record = { recordStart: 0, recordLength: 0 };
  return { kind, revision, partition: 0, bytes, keyStart: 0, keyLength: bytes.length, ...record, position };
}

/** Cuts random transactions and expiries while a sink takes batches at random moments. */
function check(seed: number): void {
  const prng = new Prng(seed);
  const below = (bound: number): number => Math.floor(prng.unit() * bound);
  const maxBytes = 1 + below(1500);
  const batches = batchesOf(maxBytes);
  const changes: Change[] = [];
  const taken: Batch[] = [];
  const takeAll = (): void => {
    for (let batch = batches.take(true); batch !== null; batch = batches.take(true)) taken.push(batch);
  };
  let revision = FROM;
  while (changes.length < 200) {
    revision += 1 + below(3);
    for (const kind of ['delete', 'expire'] as const) {
      for (let count = below(3) * below(6); count > 0; count--) {
        changes.push(changeOf(kind, `key ${changes.length}`, revision));
        batches.add(changes.at(-1)!);
        if (below(20) === 0) batches.reach(revision - 1);
        if (below(20) === 0) takeAll();
      }
    }
    if (below(3) === 0) batches.reach(revision);
  }
  batches.reach(revision);
  takeAll();

  let sent = 0;
  let after = FROM;
  for (const { body, position, revisions, keys: named } of taken) {
    const data = body && (JSON.parse(Buffer.from(body).toString()) as { data: SentBatch }).data;
    const keys = changes.slice(sent, (sent += revisions.length)).map(({ bytes }) => bytes.toString());
    const next = changes[sent];
    assert.ok(position.revision < (next?.revision ?? Infinity), 'the position has passed a change');
    if (data === null) continue;
    assert.deepEqual(
      data.changes.map(({ key }) => key),
      keys,
    );
    assert.deepEqual([named, revisions], [keys.slice(0, 10), data.changes.map((change) => change.revision)]);
    assert.equal(data.after, after);
    after = data.revision;
    const { revision: last } = data.changes.at(-1)!;
    assert.ok(next?.revision !== last || next.position !== null, 'a transaction is split');
    assert.ok(data.revision < (next?.revision ?? Infinity), 'a receiver would skip a change');
    assert.ok(body!.length <= maxBytes || data.changes[0]!.revision === last, 'a batch is too large');
  }
  assert.deepEqual([sent, taken.at(-1)!.position.revision], [changes.length, revision]);
}

function checkAll(): void {
  for (let seed = 1; seed <= 20; seed++) check(seed);
}

test(
  'Rule feeds-keep-transactions-whole: a batch fits maxBytes or is one revision, and claims only what was sent',
  checkAll,
);

test('a revision beyond all bounds is refused, and what came before it can still be taken', () => {
  const batches = batchesOf(1000, 2000);
  batches.add(changeOf('delete', 'small', FROM + 1));
  assert.throws(
    () => {
      for (let i = 0; i < 100; i++) batches.add(changeOf('delete', `key ${i}`, FROM + 2));
    },
    { code: 'too_large', message: /revision 1002 exceed .* resume the feed with --since 1002/ },
  );
  assert.deepEqual([batches.take(true)?.revisions.length, batches.take(true)], [1, null]);
});
