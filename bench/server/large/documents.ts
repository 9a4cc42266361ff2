// The data of a large store: JSON values of 500 bytes, of which 300 are random text.
import { Prng } from '../../../sim/prng.ts';
import { rangeKeyOf } from '../../runner/data-set.ts';

export const VALUE_BYTES = 500;
export const ITEM_BYTES = rangeKeyOf(0).length + VALUE_BYTES;
const TEXT_BYTES = 300;
const GROUPS = 1000;
/** Texts are slices of one random string. It is so long that no compressor sees a slice twice. */
const POOL_BYTES = 24 << 20;
const PADDING = 'x'.repeat(VALUE_BYTES - jsonOf({ id: 0, group: 0, text: '', pad: '' }).length + 2 - TEXT_BYTES);
let pool: string | undefined;

export interface Value {
  readonly id: number;
  readonly group: number;
  readonly text: string;
  readonly pad: string;
}

export interface Document {
  readonly key: string;
  readonly value: Value;
}

/** Each call draws another text, so an update always changes the value. */
export function documentOf(id: number, prng: Prng): Document {
  pool ??= randomText();
  const start = prng.below(pool.length - TEXT_BYTES);
  const group = id % GROUPS;
  const pad = PADDING.slice(`${id}${group}`.length);
  return { key: rangeKeyOf(id), value: { id, group, text: pool.slice(start, start + TEXT_BYTES), pad } };
}

/** Equals JSON.stringify, which would spend the loader's time looking for characters to escape. */
export function jsonOf({ id, group, text, pad }: Value): string {
  return `{"id":${id},"group":${group},"text":"${text}","pad":"${pad}"}`;
}

/** The ids below `count` in a random order, which is the same in each call. */
export function shuffledIds(count: number): Uint32Array {
  const prng = new Prng(count);
  const ids = new Uint32Array(count);
  for (let id = 0; id < count; id++) {
    const position = prng.below(id + 1);
    ids[id] = ids[position]!;
    ids[position] = id;
  }
  return ids;
}

function randomText(): string {
  const bytes = Buffer.alloc(POOL_BYTES);
  new Prng(0).fill(bytes);
  return bytes.toString('base64url');
}
