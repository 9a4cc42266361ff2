import type { Calls } from './calls.ts';
import { checkMembers, CALL_OPTIONS } from './check-options.ts';
import { counterPointer } from './counter-path.ts';
import { withNameOf } from './errors.ts';
import { binaryOf, BYTES_TYPE, bytesOf, expiryFields } from './fields.ts';
import { found } from './found.ts';
import { jsonBytes } from './json-value.ts';
import type { AppendOptions, IncrementOptions, Key, TxnRequest } from './options.ts';
import type { Appended } from './results.ts';
import { parsedAnswer, sendTxn, txnRequestFields } from './transactions/txn.ts';

export async function increment(calls: Calls, key: Key, options: IncrementOptions): Promise<number> {
  const keyBytes = bytesOf(key, 'key');
  checkMembers(options, CALL_OPTIONS.increment, 'options');
  const request = incrementRequest(
    keyBytes,
    counterPointer(options.path, 'options.path'),
    options.by ?? 1,
    options.ttlSeconds,
  );
  try {
    return parsedAnswer(await sendTxn(calls, txnRequestFields(request), options)).results[0]!.value as number;
  } catch (error) {
    throw withNameOf(error, () => `the key ${found(Buffer.from(keyBytes).toString())}`);
  }
}

export async function append(calls: Calls, prefix: string, value: unknown, options: AppendOptions): Promise<Appended> {
  if (typeof prefix !== 'string') throw new TypeError(`prefix: expected a string, found ${found(prefix)}`);
  checkMembers(options, CALL_OPTIONS.append, 'options');
  const counter = bytesOf(options.counter, 'options.counter');
  const bytes = binaryOf(value);
  const content = bytes === null ? { value: jsonBytes(value, 'value') } : { value: bytes, contentType: BYTES_TYPE };
  const put = { key: bytesOf(prefix, 'prefix'), ...content, ...expiryFields(options) };
  try {
    return (await sendTxn(calls, { success: [{ append: { counter, put } }] }, options)).results[0] as Appended;
  } catch (error) {
    throw withNameOf(error, () => `the append to ${found(prefix)}`);
  }
}

/** A comparison finds out whether the key is new. */
export function incrementRequest(key: Uint8Array, pointer: string, by: number, ttlSeconds?: number): TxnRequest {
  const add = { increment: key, path: pointer, by, createParents: true };
  if (ttlSeconds === undefined) return { success: [add] };
  return { compare: [{ key, exists: true }], success: [add], failure: [add, { touch: key, ttlSeconds }] };
}
