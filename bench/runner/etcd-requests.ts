// Encodes requests of etcd's KV service for bench/load/replay.c. Keys and values are ASCII. Messages
// are built as latin1 strings, because joining strings is much cheaper than joining small buffers.
import type { Request } from './replay.ts';

export type Item = readonly [key: string, value: string];

/** In the order of `headers` in replay.c. */
const METHODS = ['Range', 'Put', 'Txn'] as const;
const [NOT_EQUAL, MOD_REVISION] = [3, 2];

/** A linearizable read. */
export function etcdGet(key: string, valueBytes: number): Request {
  return call('Range', bytesField(1, key), valueBytes);
}

/** etcd visits every key up to `end` whatever the limit is, so `end` must be close to the last item. */
export function etcdRange(start: string, end: string, limit: number, valueBytes: number): Request {
  return call('Range', bytesField(1, start) + bytesField(2, end) + numberField(3, limit), limit * valueBytes);
}

export function etcdPut(item: Item): Request {
  return call('Put', putMessage(item), 1);
}

/**
 * Puts at most 128 different keys. With `compares`, the transaction first checks that no key has the
 * modification revision 1, which always holds.
 */
export function etcdTxn(items: readonly Item[], compares = false): Request {
  const comparisons = (compares ? items : []).map(([key]) =>
    bytesField(1, numberField(1, NOT_EQUAL) + numberField(2, MOD_REVISION) + bytesField(3, key) + numberField(6, 1)),
  );
  const puts = items.map((item) => bytesField(2, bytesField(2, putMessage(item))));
  return call('Txn', [...comparisons, ...puts].join(''), items.length);
}

function putMessage([key, value]: Item): string {
  return bytesField(1, key) + bytesField(2, value);
}

function call(method: (typeof METHODS)[number], message: string, minResponseBytes: number): Request {
  // The method, the flag "not compressed", and the length of the message.
  const bytes = Buffer.allocUnsafe(6 + message.length);
  bytes.set([METHODS.indexOf(method), 0]);
  bytes.writeUInt32BE(message.length, 2);
  bytes.write(message, 6, 'latin1');
  return { bytes, minResponseBytes };
}

function bytesField(number: number, bytes: string): string {
  return varint((number << 3) | 2) + varint(bytes.length) + bytes;
}

function numberField(number: number, value: number): string {
  return varint(number << 3) + varint(value);
}

function varint(value: number): string {
  return value < 0x80 ? String.fromCharCode(value) : String.fromCharCode(0x80 | (value & 0x7f)) + varint(value >>> 7);
}
