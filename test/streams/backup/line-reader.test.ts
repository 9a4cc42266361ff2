import assert from 'node:assert/strict';
import test from 'node:test';
import { parseAnyLine, parseLine } from '../../../src/streams/backup/format/line-reader.ts';
import { Prng } from '../../../sim/prng.ts';

const LINES = [
  '{"key":"user:1","value":{"a":[1,"x"],"revision":3},"revision":256252432740602}',
  '{"key":"a","value":1,"revision":7}',
  '{"key":"a","value":1,"ttl":3,"revision":7}',
  '{"key":"a","value":"\\"","revision":9007199254740993}',
  '{"key":"é","value":null,"revision":1,"expiresAt":"2030-01-31T12:00:00.000Z"}',
];
const PIECES = [
  '"',
  '\\',
  ' ',
  '\n',
  '0',
  '1',
  '.',
  '-',
  '}',
  '{',
  ',',
  'é',
  '\x7f',
  ',"revision":5',
  '","value":',
  '',
];

function outcome(parse: typeof parseLine, line: Buffer): unknown {
  try {
    return parse(line);
  } catch (error) {
    return (error as Error).message;
  }
}

test('the short cut for usual lines reads and refuses exactly what the general reader does', () => {
  const prng = new Prng(1);
  let accepted = 0;
  for (let i = 0; i < 20_000; i++) {
    let text = prng.pick(LINES);
    for (let changes = prng.below(3); changes > 0; changes--) {
      const at = prng.below(text.length + 1);
      text = text.slice(0, at) + prng.pick(PIECES) + text.slice(at + prng.pick([0, 0, 1, 2, 20]));
    }
    const line = Buffer.from(text);
    const expected = outcome(parseAnyLine, line);
    assert.deepEqual(outcome(parseLine, line), expected, text);
    if (typeof expected !== 'string') accepted++;
  }
  assert.ok(accepted > 5000 && accepted < 15_000, `${accepted}`);
});
