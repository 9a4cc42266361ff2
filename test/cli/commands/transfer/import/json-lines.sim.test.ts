import assert from 'node:assert/strict';
import { PassThrough, Readable } from 'node:stream';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { parseAnyLine, parseLine } from '../../../../../src/streams/backup/format/line-reader.ts';
import { readItems, type ItemOptions } from '../../../../../src/cli/commands/transfer/import/read-items.ts';
import { PlainLine } from '../../../../../src/cli/commands/transfer/plain-line.ts';

const key = fc.constantFrom('"a"', '"b"', '"user:{7}:x"', '""', '"é"', '"a\\"b"', '"\\u0061"', '"\x7f"');
const value = fc.constantFrom(
  ...[
    '1',
    '-0.10',
    'null',
    '"}"',
    '{}',
    '{"key":"k","value":{"a":[1,"\\\\"]}}',
    ' [1,\t2] ',
    '{"a":\r1}',
    '{"a":{}\n}',
  ],
  `"${'long '.repeat(40)}€\\n${'text '.repeat(40)}"`,
);
const tail = fc.constantFrom(
  ...['', '', '', ',"revision":7', ',"revision":0', ',"revision":9007199254740993', ',"ttl":5', ',"other":1'],
  ',"revision":7,"expiresAt":"2090-01-31T12:00:00.000Z"',
);
const put = fc.tuple(key, value, tail).map(([name, json, rest]) => `{"key":${name},"value":${json}${rest}}`);
const damaged = fc
  .tuple(put, fc.nat(), fc.constantFrom('', '"', '}', '{', ',', '0', '\\', '\t', '\n'), fc.nat(1))
  .map(([text, at, added, cut]) => text.slice(0, at % text.length) + added + text.slice((at % text.length) + cut));
const other = fc.constantFrom(
  ...['', '{"delete":"a"}', '{"done":true,"count":1}', '{"done":true,"count":2}', '\u00a0', 'text'],
  '{"key":"a","key":"b","value":1}',
);
const line = fc.oneof({ weight: 12, arbitrary: put }, damaged, other);
const lineEnd = fc.constantFrom('\n', '\n', '\n', '\r\n', '\r', ' \n', '\n\n  ', '');
const options = fc.constantFrom<Partial<ItemOptions>[]>(
  ...([{}, { partial: true }, { partial: true, fromLine: 3 }, { partial: true, duplicates: 'error' }] as const),
  { key: 'k:{key}', duplicates: 'last' },
);

interface Reading {
  /** The items, then the error and the warnings. */
  readonly found: unknown[];
  readonly plainLines: number;
}

async function read(chunks: readonly string[], given: Partial<ItemOptions>): Promise<Reading> {
  const stdin = Readable.from(chunks.map((chunk) => Buffer.from(chunk)));
  const terminal = { stdin, stdout: new PassThrough(), stderr: new PassThrough(), environment: {} };
  const found: unknown[] = [];
  let plainLines = 0;
  try {
    for await (const items of readItems(terminal, '-', { format: 'lines', fromLine: 1, ...given })) {
      found.push(...items.map(({ number, bytes, operation }) => ({ number, bytes, operation })));
      plainLines += items.filter((item) => item instanceof PlainLine).length;
    }
  } catch (error) {
    found.push(String(error));
  }
  // Warnings may be ahead of the items, so they count only if the reading gets to its end.
  if (typeof found.at(-1) !== 'string') found.push(String(terminal.stderr.read()));
  return { found, plainLines };
}

test('whole lines give the same items, errors and warnings as lines that arrive in parts', async () => {
  const plainLines = { whole: 0, inParts: 0 };
  const file = fc.array(fc.tuple(line, lineEnd), { maxLength: 8 }).map((lines) => lines.flat().join(''));
  const property = fc.property(file, options, async (text, given) => {
    const whole = await read([text], given);
    const inParts = await read(text.split(/(?=[\r\n])/), given);
    assert.deepEqual(whole.found, inParts.found);
    plainLines.whole += whole.plainLines;
    plainLines.inParts += inParts.plainLines;
  });
  await fc.assert(property, { seed: 1_040_001, numRuns: 300 });
  assert.ok(plainLines.whole > 25, `only ${plainLines.whole} lines took the fast path`);
  assert.equal(plainLines.inParts, 0);
});

test('the reader of usual puts agrees with the reader of any line', async () => {
  const outcome = (parse: typeof parseLine, text: string): unknown => {
    try {
      return parse(Buffer.from(text));
    } catch (error) {
      return String(error);
    }
  };
  await fc.assert(
    fc.property(fc.oneof(put, damaged), (text) =>
      assert.deepEqual(outcome(parseLine, text), outcome(parseAnyLine, text)),
    ),
    { seed: 1_040_002, numRuns: 1000 },
  );
});

test('zero bytes between values are an error, but record separators and skipped lines are not', async () => {
  const item = '{"key":"a","value":1}';
  const zeros = `${item}\n\0\0\0${item}\n${item}`;
  const error = /line 2: expected JSON, found the byte 0x0\. The file is damaged/;
  for (const [text, given, items, expected] of [
    [zeros, {}, 1, error],
    [`[${item},\n\0${item}]`, { format: 'array' }, 1, error],
    [zeros, { fromLine: 3 }, 1, /^null$/],
    [`\x1e${item}\n\x1e${item}\n\x1a`, {}, 2, /^null$/],
  ] as const) {
    const { found } = await read([text], given);
    assert.equal(found.length, items + 1);
    assert.match(found[items] as string, expected);
  }
});
