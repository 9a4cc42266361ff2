import type { Prng } from '../../../../sim/prng.ts';
import { recordHeaderBytes, writeRecordHeader } from '../../../../src/storage/lsm/record.ts';

/** The lines of an order. Their JSON has about this many bytes, and LZ4 halves it. */
export function lines(prng: Prng, bytes: number): object[] {
  const word = (): string => `${prng.uint32().toString(36)}${prng.uint32().toString(36)}`;
  return Array.from({ length: bytes / 90 }, (_, id) => ({
    id,
    sku: word(),
    name: `item ${word()}`,
    price: 9.5 + id,
    status: 'shipped',
  }));
}

export function documentRecord(value: unknown, expiresAt = 0): Uint8Array {
  const header = new Uint8Array(recordHeaderBytes(expiresAt > 0, 0));
  writeRecordHeader(header, 0, expiresAt, '');
  return new Uint8Array(Buffer.concat([header, Buffer.from(JSON.stringify(value))]));
}
