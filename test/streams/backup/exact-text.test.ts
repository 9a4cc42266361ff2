import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { fileEntries } from '../../../src/console/transfer/file-entries.ts';
import { fileText } from '../../../src/console/transfer/file-text.ts';
import { ByteWriter } from '../../../src/encoding/codec/items/byte-writer.ts';
import { writeItemLines } from '../../../src/encoding/codec/items/item-line.ts';
import { parseLine, type LinePut, type OperationLine } from '../../../src/streams/backup/format/line-reader.ts';

const SPACE = fc.oneof(
  fc.string({ unit: fc.constantFrom(' ', '\t', '\n', '\r'), maxLength: 4 }),
  fc.constantFrom('', '\t \t  \t'),
);
const TOKENS = fc.constantFrom(['1.10'], ['"é: \\t\\n "'], ['{', '"revision"', ':', '[', '1', ',', '"a:"', ']', '}']);
const JSON_TEXT = fc
  .tuple(TOKENS, fc.array(SPACE, { minLength: 10, maxLength: 10 }))
  .map(([tokens, spaces]) => ['', ...tokens].map((token, i) => token + spaces[i]!).join(''));

function lineOf(text: string, key = 'a'): Buffer<ArrayBuffer> {
  const [writer, bytes] = [new ByteWriter(64), Buffer.from(text)];
  const keyView = { key: Buffer.from(key), keyStart: 0, keyLength: Buffer.byteLength(key) };
  const version = { bytes, start: 0, length: bytes.length, revision: 7, expiresAtMs: 0, contentType: '' };
  writeItemLines(writer, { ...keyView, ...version }, false);
  return Buffer.from(writer.view());
}

function textIn(line: Buffer): string {
  const { bytes, contentType } = (parseLine(line) as OperationLine).operation as LinePut;
  assert.equal(contentType, 'application/json');
  return Buffer.from(bytes).toString();
}

test('a line returns the exact text of JSON, and any other parser finds the same members in it', async () => {
  await fc.assert(
    fc.property(JSON_TEXT, fc.constantFrom('a', 'é":\n'), (text, key) => {
      const line = lineOf(text, key).subarray(0, -1);
      assert.doesNotMatch(line.toString(), /[\r\n]/);
      assert.deepEqual(JSON.parse(line.toString()), { key, value: JSON.parse(text) as unknown, revision: 7 });
      assert.equal(textIn(line), text);
    }),
    { numRuns: 500 },
  );
});

test('the escapes are those of FORMAT.md, and a value that needs none is written as it is', () => {
  assert.equal(lineOf('[\r\n\t1]').toString(), '{"key":"a","value":[\t\t\t\t \t\t 1]\t \t  \t,"revision":7}\n');
  assert.equal(lineOf('[\t 1]').toString(), '{"key":"a","value":[\t 1],"revision":7}\n');
});

test('the tabs of a line without the end mark stay tabs', () => {
  assert.equal(textIn(Buffer.from('{"key":"a","value":\t[\t 1,\t\t\t2]\t\t\t ,"revision":7}')), '[\t 1,\t\t\t2]');
});

test('an edited line loses nothing but white space', () => {
  assert.equal(textIn(Buffer.from('{"key":"a","value":[\t1,\t\t2]\t\t \t  \t}')).replaceAll(/\s/g, ''), '[1,2]');
});

test('a value whose escapes would make its line too long to read is written in base64', () => {
  const text = `[${'\r'.repeat(8 << 20)}]`;
  const line = lineOf(text);
  assert.ok(line.length < 12 << 20);
  assert.ok(textIn(line) === text);
});

test('the console imports the exact text without the space around it, in the first line and in others', async () => {
  await fc.assert(
    fc.property(JSON_TEXT, async (text) => {
      const file = new Blob([lineOf(text), lineOf(text, 'b'), '{"done":true,"count":2}\n']);
      const values = [];
      for await (const { value } of fileEntries(fileText(file, () => {}))) values.push(value);
      assert.deepEqual(values, [text.trim(), text.trim()]);
    }),
  );
});
