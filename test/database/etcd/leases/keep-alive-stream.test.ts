import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { CairnError } from '../../../../src/base/errors.ts';
import { KeepAliveStream, MAX_OPEN_KEEP_ALIVES } from '../../../../src/database/etcd/leases/keep-alive-stream.ts';

/** A stream whose keep-alives complete when the test says so. */
class Call {
  readonly events: unknown[] = [];
  readonly completions: ((error?: CairnError) => void)[] = [];
  writable: Promise<void> | null = null;
  readonly handler = new KeepAliveStream(
    {
      isOpen: true,
      send: ({ ID }) => void this.events.push(ID),
      whenWritable: () => this.writable,
      end: (error) => void this.events.push(error?.code ?? 'end'),
    },
    ({ ID }) =>
      new Promise((resolve, reject) => {
        this.completions.push((error) => (error ? reject(error) : resolve({ header: { revision: 1 }, ID, TTL: 5 })));
      }),
  );
}

test('keep-alives run concurrently, and their responses come in order before the end of the stream', async () => {
  const { handler, completions, events } = new Call();
  for (const ID of [1n, 2n, 3n]) assert.equal(handler.receive({ ID }), null);
  handler.requestsEnded();
  for (const i of [2, 1, 0]) {
    completions[i]!();
    await setImmediate();
  }
  assert.deepEqual(events, [1n, 2n, 3n, 'end']);
});

test('a failed keep-alive ends the stream after the earlier responses', async () => {
  const { handler, completions, events } = new Call();
  for (const ID of [1n, 2n, 3n]) void handler.receive({ ID });
  handler.requestsEnded();
  completions[1]!(new CairnError('unavailable', 'no leader'));
  completions[2]!();
  completions[0]!();
  await setImmediate();
  assert.deepEqual(events, [1n, 'unavailable']);
});

test('a client that does not read its responses can send only a limited number of keep-alives', async () => {
  const call = new Call();
  const readers: (() => void)[] = [];
  call.writable = new Promise((resolve) => void readers.push(resolve));
  for (let i = 1; i < MAX_OPEN_KEEP_ALIVES; i++) assert.equal(call.handler.receive({ ID: 1n }), null);
  const paused = call.handler.receive({ ID: 1n })!;
  for (const complete of call.completions) complete();
  assert.equal(await Promise.race([paused, setImmediate('paused')]), 'paused');
  readers[0]!();
  await paused;
  assert.equal(call.events.length, MAX_OPEN_KEEP_ALIVES);
  assert.equal(call.handler.receive({ ID: 1n }), null);
});
