// The list of slow requests, `cairn top` and the audit log all need to know what a request has touched. The handlers
// tell that to one object for each request.
//
// Any request may turn out to be slow, so each request notes its first key or its prefix, which costs one short copy.
// Everything else is noted only while somebody runs `cairn top`, or if the request is audited.

import { copyBytes } from '../../base/bytes.ts';
import { CairnError } from '../../base/errors.ts';
import { enclosingPrefix, type KeyRange } from '../../base/key-ranges.ts';
import { PayloadSlabs } from '../../base/payload-slabs.ts';
import type { PlanJson } from '../../base/query-json.ts';
import { specOf } from '../../database/commands/command-table.ts';
import {
  hasOneKey,
  type Answer,
  type Command,
  type Compare,
  type Done,
  type Outcome,
} from '../../database/commands/command.ts';
import { MAX_USER_KEY_BYTES } from '../../storage/lsm/row-key.ts';
import { AuditedWrites } from './audited-writes.ts';

/** A key or a prefix. Text stands for its UTF-8 bytes. */
export type KeyName = string | Uint8Array;

const keySlabs = new PayloadSlabs(8 << 10);
const NO_NAMES: readonly KeyName[] = [];

export class RequestDetails {
  /** True if somebody ran `cairn top` when the request began. */
  readonly isProfiled: boolean;
  /** Null without an audit log. */
  readonly writes: AuditedWrites | null;
  /** With `#keyStart` from 0, this is a slab, and the key is a part of it. */
  #key: KeyName | null = null;
  #keyStart = -1;
  #keyLength = 0;
  /** Only for a profiled request with several keys. The names are no copies, because few requests are sampled. */
  keys: { readonly names: readonly KeyName[]; readonly valueBytes: number[] } | null = null;
  keyCount = 1;
  prefix: KeyName | null = null;
  /** The running or finished read of a query. */
  read: { readonly json: PlanJson } | null = null;
  /** The size of the request and of its response, without the parts of a stream. */
  bytes = 0;
  /** True if a condition of a write, or a comparison of a transaction, did not hold. */
  hasFailedComparison = false;
  /** The key of the failed comparison, if a profiled request has several keys. */
  conflictKey: KeyName | null = null;
  /** True for the calls of `cairn top` and `cairn du`, which must not displace the slow requests that the operator seeks. */
  isLongByDesign = false;

  constructor(isProfiled: boolean, isAudited: boolean) {
    this.isProfiled = isProfiled;
    this.writes = isAudited ? new AuditedWrites() : null;
  }

  /** The key, or the first of several keys. The setter makes no copy. */
  get key(): KeyName | null {
    return this.#keyStart < 0 ? this.#key : copyBytes(this.#key as Uint8Array, this.#keyStart, this.#keyLength);
  }

  set key(key: KeyName) {
    this.#key = key;
    this.#keyStart = -1;
  }

  /** Copies the bytes into a slab, because an array for each key would cost a twentieth of a put. */
  noteKey(bytes: Uint8Array, start = 0, length = bytes.length): void {
    const keptLength = (this.#keyLength = Math.min(length, MAX_USER_KEY_BYTES));
    const at = (this.#keyStart = keySlabs.reserve(keptLength));
    const slab = (this.#key = keySlabs.bytes);
    for (let i = 0; i < keptLength; i++) slab[at + i] = bytes[start + i]!;
    keySlabs.take(keptLength);
  }

  /** The bytes of the keys must not change until the request ends. */
  noteKeys<T>(items: readonly T[], keyOf: (item: T) => KeyName): void {
    if (items.length === 0) return;
    const first = keyOf(items[0]!);
    if (typeof first === 'string') this.key = first;
    else this.noteKey(first);
    this.keyCount = items.length;
    if (items.length > 1 && this.isProfiled) this.keys = { names: items.map(keyOf), valueBytes: items.map(() => 0) };
  }

  /** Notes the size of a value that is written or read. `position` is that of its key in `noteKeys`. */
  noteValue(position: number, bytes = 0): void {
    if (this.keys?.valueBytes[position] !== undefined) this.keys.valueBytes[position] = bytes;
  }

  /** After several calls, `prefix` encloses all their ranges. */
  noteRange(range: KeyRange): void {
    const own = enclosingPrefix(range);
    const earlier = this.prefix ?? own;
    let length = 0;
    while (length < own.length && own[length] === earlier[length]) length++;
    this.prefix = ownName(own.subarray(0, length));
  }

  /** Notes the keys of the request's only command. Returns the callback to use instead of `done`. */
  observe(command: Command, done: Done): Done {
    const audited = this.writes?.observe(command, done) ?? done;
    if (hasOneKey(command)) {
      if (this.#key === null) this.noteKey(command.key.bytes);
      if (command.condition === null) return audited;
    } else this.noteKeys(specOf(command).keys(command), ({ bytes }) => bytes);
    const compared = command.kind === 'txn' && this.isProfiled ? command.compares.map(comparedName) : NO_NAMES;
    const failureCount = command.kind === 'txn' ? command.failure.length : 0;
    if (this.keys !== null) this.#noteWrittenValues(command);
    return (outcome) => {
      this.#noteOutcome(outcome, compared, failureCount);
      audited(outcome);
    };
  }

  /** The keys of a command end with those of its operations. */
  #noteWrittenValues(command: Command): void {
    if (command.kind !== 'batch' && command.kind !== 'txn') return;
    const operations = command.kind === 'batch' ? command.operations : [...command.success, ...command.failure];
    const first = this.keyCount - operations.length;
    for (const [i, each] of operations.entries()) {
      if (each.kind === 'put') this.noteValue(first + i, each.value.length);
      else if (each.kind === 'patch') this.noteValue(first + i, each.patch.length);
      else if (each.kind === 'append') this.noteValue(first + i, each.put.value.length);
    }
  }

  #noteOutcome(outcome: Outcome, compared: readonly KeyName[], failureCount: number): void {
    if (outcome instanceof CairnError) {
      // Other errors have this code too, such as a write to an etcd keyspace that is not enabled.
      this.hasFailedComparison =
        outcome.code === 'precondition_failed' && outcome.extra?.['currentRevision'] !== undefined;
      return;
    }
    this.hasFailedComparison = (outcome.txn ?? outcome).succeeded === false;
    if (outcome.failedCompare !== undefined) this.conflictKey = compared[outcome.failedCompare] ?? null;
    if (this.keys === null || outcome.succeeded === undefined) return;
    const results = (outcome.results ?? []) as readonly Answer[];
    const first = this.keyCount - results.length - (outcome.succeeded ? failureCount : 0);
    for (const [i, { found }] of results.entries()) if (found) this.noteValue(first + i, found.value.length);
  }
}

function comparedName(compare: Compare): KeyName {
  return ownName(compare.target === 'range' ? enclosingPrefix(compare) : compare.key.bytes);
}

function ownName(name: KeyName): KeyName {
  return typeof name === 'string' ? name : copyBytes(name, 0, Math.min(name.length, MAX_USER_KEY_BYTES));
}

export function bytesOfName(name: KeyName): Buffer {
  return Buffer.from(name).subarray(0, MAX_USER_KEY_BYTES);
}
