import assert from 'node:assert/strict';
import { test } from 'node:test';
import { JsonStream } from '../../../../../src/cli/commands/transfer/import/json-stream.ts';

/** A stream that never ends, and how many chunks were taken from it. */
function endless(first: string, again: string): { json: JsonStream; taken: () => number } {
  let taken = 0;
  const chunk = Buffer.from(again);
  const next = (): Promise<IteratorResult<Buffer>> =>
    Promise.resolve({ value: taken++ === 0 ? Buffer.from(first) : chunk });
  const chunks = { [Symbol.asyncIterator]: () => ({ next }) };
  return { json: new JsonStream(chunks), taken: () => taken };
}

test('an array is read no further than the element that is asked for', async () => {
  const { json, taken } = endless('[', '{"a":1},');
  for await (const ordinal of json.elements()) {
    assert.equal((await json.piece()).text.toString(), '{"a":1}');
    assert.equal(taken(), ordinal + 1);
    if (ordinal === 100) break;
  }
});

test('a value without an end is refused at the limit', async () => {
  const { json } = endless('\n{"a":"', 'x'.repeat(1 << 20));
  await json.peek();
  await assert.rejects(json.piece(), /line 2: expected an item of at most 25165824 bytes/);
});

test('a missing bracket in a long file is named, not the limit', async () => {
  const { json } = endless('{"a":1\n', `{"a":"${'x'.repeat(1 << 20)}"}\n`);
  await json.peek();
  await assert.rejects(json.piece(), /line 1: expected ',' or '}' after a member, found '\{' \(0x7b\) in line 2/);
});
