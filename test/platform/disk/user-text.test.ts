import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { decodeUserText, uncheckedUtf8Chunks, utf8Bytes, utf8Chunks } from '../../../src/platform/disk/user-text.ts';

const TEXT = '{"name":"Zoë 😀 €"}\r\nb\rc\n\ufeff';
const little = (text: string): Buffer => Buffer.from(text, 'utf16le');
const FORMS = {
  'UTF-8': Buffer.from(TEXT),
  'UTF-8 with a mark': Buffer.from(`\ufeff${TEXT}`),
  'UTF-16LE with a mark': little(`\ufeff${TEXT}`),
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
  assert.equal(decodeUserText(little('\ufeff1'), 'f'), '1');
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
    [Buffer.from(`${text}\xef\xbfx`, 'latin1'), 'expected UTF-8, found the byte 0xef'],
    [Buffer.from(`${text}\xef`, 'latin1'), 'expected UTF-8, found the byte 0xef'],
  ];
  for (const [bytes, reason] of cases) {
    const error = `f: line 4: ${reason}. Save the file as UTF-8`;
    assert.throws(() => decodeUserText(bytes, 'f'), { name: 'NotTextError', message: error });
    for (let size = 1; size <= bytes.length; size++) assert.deepEqual(await streamed(bytes, size), { text, error });
  }
});

test('a U+FFFD in the file is not taken for the wrong byte', () => {
  const bytes = Buffer.concat([Buffer.from('\ufffd\n'), Buffer.of(0xfc)]);
  assert.throws(() => decodeUserText(bytes, 'f'), /line 2: expected UTF-8, found the byte 0xfc/);
});

test('UTF-16 with half a character is refused', async () => {
  for (const bytes of [little('\ufeffa\ud83dx'), little('\ufeffa\ud83d'), little('\ufeffax').subarray(0, -1)]) {
    for (const size of [1, 3, 100]) assert.match((await streamed(bytes, size)).error!, /has an incomplete character/);
  }
});

test('UTF-16 without a mark and UTF-32 are refused, but a later zero byte is text', () => {
  const utf32 = [Buffer.of(0xff, 0xfe, 0, 0, 0x31, 0, 0, 0), Buffer.of(0, 0, 0xfe, 0xff), Buffer.of(0x31, 0, 0, 0)];
  for (const bytes of [little('a,b'), little('a,b').swap16(), ...utf32])
    assert.throws(() => decodeUserText(bytes, 'f'), /UTF-16 with a byte order mark, found a zero byte/);
  assert.equal(decodeUserText(Buffer.from('a,\0'), 'f'), 'a,\0');
});

test('unchecked chunks lose the mark and keep other bytes', async () => {
  const chunks: Buffer[] = [];
  for await (const chunk of uncheckedUtf8Chunks(inChunks(Buffer.of(0xef, 0xbb, 0xbf, 0xfc), 1), 'f'))
    chunks.push(chunk);
  assert.deepEqual(Buffer.concat(chunks), Buffer.of(0xfc));
});
