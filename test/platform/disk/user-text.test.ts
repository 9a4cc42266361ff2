import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { decodeUserText, uncheckedUtf8Chunks, utf8Bytes, utf8Chunks } from '../../../src/platform/disk/user-text.js';

const TEXT = '{"name":"Zoë 😀 €"}\r\nb\rc\n\ufeff';
const little = (text: string): Buffer => Buffer.from(text, 'utf16le');
const FORMS = {
  'UTF-8': Buffer.from(TEXT),
  'UTF-8 with a mark': Buffer.from(`\ufeff${TEXT}`),
  'UTF-16LE': little(TEXT),
  'UTF-16LE with a mark': little(`\ufeff${TEXT}`),
  'UTF-16BE': little(TEXT).swap16(),
  'UTF-16BE with a mark': little(`\ufeff${TEXT}`).swap16(),
};

function inChunks(bytes: Buffer, size: number): AsyncIterable<Buffer> {
  const starts = Array.from({ length: Math.ceil(bytes.length / size) }, (_, i) => i * size);
  return Readable.from(starts.map((start) => bytes.subarray(start, start + size)));
}

/** Decodes each chunk for itself, so one that ends within a character shows. */
async function streamed(bytes: Buffer, size: number): Promise<{ text: string; error?: string }> {
  let text = '';
  try {
    for await (const chunk of utf8Chunks(inChunks(bytes, size), 'f')) text += chunk.toString();
    return { text };
  } catch (error) {
    return { text, error: (error as Error).message };
  }
}

for (const [form, bytes] of Object.entries(FORMS)) {
  test(`${form} is read whole and in chunks of any size`, async () => {
    assert.equal(utf8Bytes(bytes, 'f').toString(), TEXT);
    assert.equal(decodeUserText(bytes, 'f'), '{"name":"Zoë 😀 €"}\nb\nc\n\ufeff');
    for (let size = 1; size <= bytes.length; size++) assert.deepEqual(await streamed(bytes, size), { text: TEXT });
  });
}

test('texts shorter than a mark are read', async () => {
  for (const text of ['', '1', 'é', '[]\n']) assert.deepEqual(await streamed(Buffer.from(text), 1), { text });
  assert.equal(decodeUserText(little('1'), 'f'), '1');
  assert.equal(decodeUserText(Buffer.from('\ufeff'), 'f'), '');
});

test('UTF-8 is not copied', async () => {
  const bytes = Buffer.alloc(100, 'a');
  assert.equal(utf8Bytes(bytes, 'f').buffer, bytes.buffer);
  for await (const chunk of utf8Chunks(inChunks(bytes, 10), 'f')) assert.equal(chunk.buffer, bytes.buffer);
});

test('a wrong byte is refused with its line, after the text before it', async () => {
  const text = 'a\r\nb\rc\nM';
  const cases: [Buffer, string][] = [
    [Buffer.from(`${text}\xfcller\n`, 'latin1'), 'expected UTF-8, found the byte 0xfc'],
    [Buffer.from(`${text}\x80`, 'latin1'), 'expected UTF-8, found the byte 0x80'],
    [Buffer.from(`${text}\xe2\x82`, 'latin1'), 'expected UTF-8, found the byte 0xe2'],
    [little(`${text}\ud83dx`), 'the file begins as UTF-16, but has an incomplete character'],
    [little(`${text}x`).subarray(0, -1), 'the file begins as UTF-16, but has an incomplete character'],
  ];
  for (const [bytes, reason] of cases) {
    const error = `f: line 4: ${reason}. Save the file as UTF-8`;
    assert.throws(() => decodeUserText(bytes, 'f'), { name: 'NotTextError', message: error });
    for (let size = 1; size <= bytes.length; size++) assert.deepEqual(await streamed(bytes, size), { text, error });
  }
});

test('UTF-32 is refused by its name', () => {
  assert.throws(() => decodeUserText(Buffer.of(0xff, 0xfe, 0, 0, 0x31, 0, 0, 0), 'f'), /found UTF-32/);
  assert.throws(() => decodeUserText(Buffer.of(0x31, 0, 0, 0), 'f'), /found UTF-32/);
});

test('unchecked chunks lose the mark and keep other bytes', async () => {
  const chunks: Buffer[] = [];
  for await (const chunk of uncheckedUtf8Chunks(inChunks(Buffer.of(0xef, 0xbb, 0xbf, 0xfc), 1), 'f'))
    chunks.push(chunk);
  assert.deepEqual(Buffer.concat(chunks), Buffer.of(0xfc));
});
