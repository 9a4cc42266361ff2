import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { GroupJson } from '../../../src/base/query-json.ts';
import { parseAggregate } from '../../../src/encoding/json/query/parse-request.ts';
import type { TimeSlice } from '../../../src/ports/slice.ts';
import { GroupCollector, mergePartial } from '../../../src/database/queries/collector.ts';

const GROUPS = 2000;

/** It is over at each step. */
class CountingSlice implements TimeSlice {
  turns = 0;
  readonly startedMs = 0;
  readonly isOver = true;

  step(): boolean {
    return true;
  }

  turn(): Promise<void> {
    this.turns++;
    return Promise.resolve();
  }
}

test('many groups are written, merged and sorted in many turns', async () => {
  const request = parseAggregate(Buffer.from('{"prefix":"","groupBy":[""]}'));
  const [part, whole] = [new GroupCollector(request), new GroupCollector(request)];
  for (let i = 0; i < GROUPS; i++) {
    const bytes = Buffer.from(String((i * 389) % GROUPS));
    const value = { bytes, start: 0, length: bytes.length, revision: 1, expiresAtMs: 0, contentType: '' };
    part.offer({ key: bytes, keyStart: 0, keyLength: bytes.length, ...value });
  }
  const [writing, merging, answering] = [new CountingSlice(), new CountingSlice(), new CountingSlice()];
  await mergePartial(whole, await part.slicedPartial(writing), merging);
  const groups = JSON.parse(Buffer.from(await whole.json('[', ']', answering)).toString()) as GroupJson[];
  assert.deepEqual(
    groups,
    Array.from({ length: GROUPS }, (_, n) => ({ by: [n], count: 1, values: {} })),
  );
  for (const turns of [writing.turns, merging.turns, answering.turns - GROUPS])
    assert.ok(turns >= 10, `${turns} turns`);
});
