import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { ByteWriter, Literal } from '../../../src/encoding/codec/items/byte-writer.ts';

test('base64 in pieces is the same as in one, for every length around the end of a piece', () => {
  const bytes = Buffer.from(Array.from({ length: 100_000 }, (_, i) => (i * 7919) % 251)).subarray(3);
  for (const length of [0, 1, 2, 3, 49_151, 49_152, 49_153, 99_000]) {
    const writer = new ByteWriter(64);
    writer.ascii('"');
    writer.base64(bytes, 5, length);
    assert.equal(Buffer.from(writer.view()).toString(), `"${bytes.toString('base64', 5, 5 + length)}`);
  }
});

test('an integer of each length has the digits of its decimal text', () => {
  const prng = new Prng(1);
  const values = [0, Number.MAX_SAFE_INTEGER];
  for (let bound = 10; bound <= 1e15; bound *= 10) {
    values.push(bound - 1, bound, bound + 1, ...Array.from({ length: 20 }, () => Math.floor(prng.unit() * 9 * bound)));
  }
  for (const value of values) {
    const writer = new ByteWriter(1);
    writer.integer(value);
    writer.ascii(',');
    assert.equal(Buffer.from(writer.view()).toString(), `${value},`);
  }
});

test('literals and ranges of sources that come again in any order are appended exactly', () => {
  const prng = new Prng(1);
  const sources = [new ArrayBuffer(500), new SharedArrayBuffer(500), new ArrayBuffer(500)].map((buffer, offset) => {
    const source = new Uint8Array(buffer, offset);
    for (let i = 0; i < source.length; i++) source[i] = prng.below(256);
    return source;
  });
  const writer = new ByteWriter(1, 100);
  for (let page = 0; page < 20; page++) {
    const pieces: Uint8Array[] = [];
    for (let item = 0; item < 50; item++) {
      const text = '{"abcdefgh":'.slice(prng.below(12));
      const [source, length] = [prng.pick(sources), prng.below(400)];
      const start = prng.pick([0, source.length - length, prng.below(90)]);
      writer.literal(new Literal(text));
      writer.bytes(source, start, length);
      pieces.push(Buffer.from(text), source.subarray(start, start + length));
    }
    assert.deepEqual(Buffer.from(writer.view()), Buffer.concat(pieces));
    writer.reset();
  }
});

test('ranges of many views of one shared buffer are appended exactly', () => {
  const arena = new Uint8Array(new SharedArrayBuffer(4000));
  for (let i = 0; i < arena.length; i++) arena[i] = i % 251;
  const blocks = Array.from({ length: 10 }, (_, i) => arena.subarray(400 * i, 400 * (i + 1)));
  const writer = new ByteWriter(1);
  for (const block of blocks) writer.bytes(block, 7, 101);
  assert.deepEqual(Buffer.from(writer.view()), Buffer.concat(blocks.map((block) => block.subarray(7, 108))));
});

test('bytes that form a NaN as a float are copied unchanged', () => {
  const signallingNan = [1, 0, 0, 0, 0, 0, 0xf0, 0x7f];
  const source = Uint8Array.from({ length: 40 }, (_, i) => signallingNan[i % 8]!);
  const writer = new ByteWriter(1);
  for (let i = 0; i < 3; i++) writer.bytes(source, 0, source.length);
  assert.deepEqual(Buffer.from(writer.view()), Buffer.concat([source, source, source]));
});

test('plain accepts exactly the bytes that need no escape, at each place of a word', () => {
  const source = new Uint8Array(40);
  const writer = new ByteWriter(1);
  // A source that has provided two values is read by words.
  for (let i = 0; i < 2; i++) writer.bytes(source, 0, source.length);
  for (const neighbour of [0x20, 0x23, 0x5d, 0x7e]) {
    for (let place = 0; place < 5; place++) {
      for (let byte = 0; byte < 256; byte++) {
        source.fill(neighbour)[1 + place] = byte;
        writer.length = 0;
        const isPlain = byte < 0x7f && JSON.stringify(String.fromCharCode(byte)).length === 3;
        assert.equal(writer.plain(source, 1, 5), isPlain, `${byte} at ${place}`);
        if (isPlain) assert.deepEqual([...writer.view()], [...source.subarray(1, 6)]);
      }
    }
  }
});
