// The bodies of batches that write. A key is not made a string unless it has escapes or an error:
// the operations and the answer use its bytes in the body.

import { copyBytes } from '../../../../base/bytes.ts';
import { invalidRequest, type CairnError } from '../../../../base/errors.ts';
import type { PlainWrite } from '../../../../database/commands/command.ts';
import { hashKey, type Key } from '../../../../database/commands/key.ts';
import { plainPut } from '../../../../database/commands/put.ts';
import { repeatedKeys } from '../../../../database/commands/repeated-keys.ts';
import {
  keyLengthProblem,
  MAX_BATCH_KEYS,
  tooManyKeys,
  valueProblem,
} from '../../../../database/commands/write-limits.ts';
import type { HttpContext } from '../context.ts';
import { enterBody, errorThrownBy, readKeyList } from './key-list.ts';
import { checkedKeyLength, keyBytes } from './key.ts';

const LARGE_BODY_BYTES = 64 << 10;

type PlainPut = ReturnType<typeof plainPut>;

export interface BatchBody {
  /** The operations own their bytes. */
  readonly operations: readonly PlainWrite[];
  /** The keys that can't be written, in their order. */
  readonly refused: readonly RefusedKey[];
}

export interface RefusedKey {
  /** How many operations come before it. */
  readonly after: number;
  readonly key: string;
  readonly error: CairnError;
}

/** Reads `{"key1": value1, "key2": value2}`. */
export function readPuts({ scanner, limits, partitionCount }: HttpContext, received: Uint8Array): BatchBody {
  const body = copyBytes(received);
  const { buffer } = body;
  const operations: PlainPut[] = [];
  const refused: RefusedKey[] = [];
  const withLargeValues: { readonly key: Key }[] = [];
  enterBody(scanner, body, '{"key1": "value1", "key2": "value2"}');
  while (scanner.nextMember()) {
    if (operations.length + refused.length === MAX_BATCH_KEYS) throw tooManyKeys('more');
    scanner.value();
    const { nameStart, nameEnd, valueStart, valueEnd } = scanner;
    // The scanner has checked that the name is UTF-8.
    const isPlain = !scanner.nameIsEscaped && keyLengthProblem(nameEnd - nameStart) === null;
    let error = isPlain ? null : keyProblem(scanner.name());
    if (error === null) {
      const bytes = isPlain ? new Uint8Array(buffer, nameStart, nameEnd - nameStart) : keyBytes(scanner.name());
      const key = hashKey(bytes, partitionCount);
      error = valueProblem(valueEnd - valueStart, limits.maxValueBytes);
      if (error === null) operations.push(plainPut(key, new Uint8Array(buffer, valueStart, valueEnd - valueStart)));
      else withLargeValues.push({ key });
    }
    if (error !== null) refused.push({ after: operations.length, key: scanner.name(), error });
  }
  scanner.finish();
  scanner.release();
  requireEachOnce(withLargeValues.length === 0 ? operations : [...operations, ...withLargeValues], refused);
  return { operations: isMostlyUnused(body, operations) ? operations.map(copyOf) : operations, refused };
}

/**
 * Only the keys and values of waiting writes count against the memory limit. So these writes must not retain a large
 * body that is mostly white space or rejected values.
 */
function isMostlyUnused(body: Uint8Array, operations: readonly PlainPut[]): boolean {
  if (body.length < LARGE_BODY_BYTES) return false;
  return 2 * operations.reduce((sum, { key, value }) => sum + key.bytes.length + value.length, 0) < body.length;
}

function copyOf({ key: { bytes, hash, partition }, value }: PlainPut): PlainPut {
  return plainPut({ bytes: copyBytes(bytes), hash, partition }, copyBytes(value));
}

/** Reads `{"keys":[...]}`. */
export function readDeletes(context: HttpContext, body: Uint8Array): BatchBody {
  const operations: PlainWrite[] = [];
  const refused: RefusedKey[] = [];
  for (const { key, error } of readKeyList(context, body)) {
    if (error !== null) refused.push({ after: operations.length, key, error });
    else operations.push({ kind: 'delete', key: hashKey(keyBytes(key), context.partitionCount), condition: null });
  }
  return { operations, refused };
}

export function keyText({ bytes: { buffer, byteOffset, length } }: Key): string {
  return Buffer.from(buffer, byteOffset, length).toString('utf8');
}

function keyProblem(key: string): CairnError | null {
  return errorThrownBy(() => checkedKeyLength(key, 'the key'));
}

/** The operations of a batch have no order, and an HTTP response has one member for each key, also for a refused one. */
export function requireEachOnce(valid: readonly { readonly key: Key }[], refused: readonly RefusedKey[] = []): void {
  const [repeated] = repeatedKeys(valid);
  if (repeated !== undefined) throw foundTwice(keyText(valid[repeated]!.key));
  if (refused.length === 0) return;
  const names = new Set<string>();
  for (const [i, { key }] of refused.entries()) if (names.add(key).size === i) throw foundTwice(key);
}

function foundTwice(key: string): CairnError {
  return invalidRequest(
    `the key ${JSON.stringify(key)} appears twice in the batch, so nothing was written; send only its last write`,
  );
}
