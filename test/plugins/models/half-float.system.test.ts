import assert from 'node:assert/strict';
import { test } from 'node:test';
import { halfBitsOf, halfOfBits } from '../../../src/plugins/models/half-float.js';

const LARGEST = 0x7bff;

test('known numbers have their bits', () => {
  const known = [
    [0, 0],
    [-0, 0x8000],
    [1, 0x3c00],
    [-2, 0xc000],
    [65_504, LARGEST],
    [2 ** -14, 0x400],
    [2 ** -24, 1],
    [-Infinity, 0xfc00],
    [NaN, 0x7e00],
  ] as const;
  for (const [number, bits] of known) assert.deepEqual([halfBitsOf(number), halfOfBits(bits)], [bits, number]);
});

test('a number rounds to the nearest one of 16 bits, and a tie to the even one', () => {
  for (let bits = 0; bits < LARGEST; bits++) {
    const [low, high] = [halfOfBits(bits), halfOfBits(bits + 1)];
    const found = [0, 0.49, 0.5, 0.51, 1 - 2 ** -40].map((share) => halfBitsOf(low + share * (high - low)));
    assert.equal(found.join(), [bits, bits, bits + (bits % 2), bits + 1, bits + 1].join());
  }
});
