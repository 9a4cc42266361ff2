import { copyInto, equalRanges } from '../../base/bytes.js';
import { CairnError } from '../../base/errors.js';
import { xxHash32 } from '../../base/hash.js';
import { bugPlanted } from '../../base/mutations.js';
import { crc32c } from '../../codec/crc32c.js';
import type { Group } from '../../groups/group.js';
import { REVISIONS_PER_MS } from '../../groups/revision-clock.js';
import { ROW_OVERHEAD_BYTES } from '../../groups/rows.js';
import { recordPayloadStart } from '../../lsm/record.js';
import { RETRIES } from '../../lsm/row-key.js';
import { encodeCommandFrame, isPlainPut } from '../command-codec.js';
import { plainPut, type Command, type KeyedCall, type Outcome } from '../command.js';
import { systemKey, type Key } from '../key.js';
import { NOT_HERE, type NeedsFetch, type State, type Version } from '../state.js';
import { tooLarge } from '../write-limits.js';
import { answerBytes, recordedOutcome } from './recorded-answer.js';
import type { Evaluation } from './retries.js';

/** How long a repeated request gets the same answer. */
const HOUR = 3_600_000 * REVISIONS_PER_MS;
const KEPT_HOURS = 24;
/** In one partition, within 24 hours. A record takes some 100 bytes. */
const MAX_RECORDS = 1_000_000;
/** Every so many records their number is stored, for the next leader. */
const COUNTED_EVERY = 100;
const MAX_NAME_LENGTH = 255;
/** So begin the keys of the rows with answers. Those that count them begin with `count/`. */
const ROW_PREFIX = Buffer.from('key/');
/** Two hashes in hexadecimal. */
export const FINGERPRINT_BYTES = 16;
/** A transaction may have read much. */
const MAX_ANSWER_BYTES = 1 << 20;

/**
 * Throws `invalid_request` for a key that can't be used. Users don't share their keys. Without
 * authentication `user` is ''.
 */
export function withRetry<T extends Command>(command: T, name: string, fingerprint = '', user = ''): T {
  if (name === '') return command;
  const rowKey = rowKeyOf(name, user);
  if (rowKey === null) {
    const expected = `Idempotency-Key: expected 1 to ${MAX_NAME_LENGTH} characters of printable ASCII`;
    throw new CairnError('invalid_request', `${expected}, found ${JSON.stringify(name.slice(0, 40))}`);
  }
  const isKnown = fingerprint.length === FINGERPRINT_BYTES;
  const bytes = isKnown ? Uint8Array.from(Buffer.from(fingerprint, 'latin1')) : fingerprintOf(command);
  const retry: KeyedCall = { by: 'key', name, rowKey, fingerprint: bytes };
  if (command.kind === 'put' && isPlainPut(command) && command.user === undefined) {
    return plainPut(command.key, command.value, retry) as T;
  }
  // V8 takes 1 us for a new property behind a spread, and 0.05 us for one before it.
  return { retry, ...command };
}

/** Null for a name that can't be used. */
function rowKeyOf(name: string, user: string): Key | null {
  if (name.length > MAX_NAME_LENGTH || name.startsWith(' ') || name.endsWith(' ')) return null;
  // No name has a zero byte.
  const prefix = user === '' ? ROW_PREFIX : Buffer.from(`key/${user}\0`);
  const bytes = new Uint8Array(prefix.length + name.length);
  copyInto(bytes, 0, prefix);
  for (let i = 0; i < name.length; i++) {
    const code = name.charCodeAt(i);
    if (code < 0x20 || code > 0x7e) return null;
    bytes[prefix.length + i] = code;
  }
  return systemKey(bytes);
}

/** The same for the same request, whatever node and protocol it comes through. */
function fingerprintOf(command: Command): Uint8Array {
  if (command.kind === 'put' && isPlainPut(command)) {
    const { key, value } = command;
    return digitsOf(xxHash32(value, 0, value.length) ^ key.hash, crc32c(value));
  }
  const bytes = encodeCommandFrame(1, command);
  return digitsOf(xxHash32(bytes, 0, bytes.length), crc32c(bytes));
}

/** Two hashes as hexadecimal digits. Short arrays are cheaper than strings and views of buffers. */
function digitsOf(first: number, second: number): Uint8Array {
  const digits = new Uint8Array(FINGERPRINT_BYTES);
  for (let i = 0; i < FINGERPRINT_BYTES; i++) {
    const digit = ((i < 8 ? first : second) >>> (28 - 4 * (i & 7))) & 15;
    digits[i] = digit < 10 ? 0x30 + digit : 0x57 + digit;
  }
  return digits;
}

/** How many records a partition got in each hour, as its leader knows it. */
interface Counts {
  readonly term: number;
  /** Of the hours before `hour`. */
  readonly byHour: Map<number, number>;
  /** The hour of the last record, since the Unix epoch. */
  hour: number;
  /** In that hour. */
  count: number;
  /** In the hours before it whose records still count. */
  before: number;
}

/**
 * Remembers writes by the idempotency key that a user gave them: a row with the fingerprint of the
 * request and its answer (recorded-answer.ts). Answers that write nothing, such as 412, are recorded
 * too.
 */
export class IdempotencyKeys {
  /** By partition. */
  readonly #counts = new Map<number, Counts>();

  /** As `Retries.answerOf`. */
  answerOf(command: Command, retry: KeyedCall, state: State): Outcome | NeedsFetch | null {
    if (bugPlanted('idempotency-key-not-asked')) return null;
    const version = state.read(retry.rowKey, RETRIES);
    if (version === NOT_HERE) return 'needs-fetch';
    if (version === null) return null;
    const { bytes, recordStart, recordLength, revision } = version;
    const start = recordPayloadStart(bytes, recordStart, recordLength);
    if (!equalRanges(bytes, start, retry.fingerprint, 0, FINGERPRINT_BYTES)) {
      const text = 'expected a new Idempotency-Key for a new request, found one of another request';
      return new CairnError('idempotency_key_reused', text);
    }
    const answerStart = start + FINGERPRINT_BYTES;
    return recordedOutcome(command, bytes, answerStart, recordStart + recordLength - answerStart, revision);
  }

  /** As `Retries.record`. */
  record(
    command: Command,
    retry: KeyedCall,
    outcome: Outcome,
    { group, state, limits, revision, rows }: Evaluation,
  ): CairnError | NeedsFetch | null {
    const hour = Math.floor(revision / HOUR);
    const counts = this.#countsOf(group, hour, state);
    if (counts === null) return 'needs-fetch';
    const total = counts.before + counts.count;
    if (total >= MAX_RECORDS) {
      rows.clear();
      const found = `${total} writes with an Idempotency-Key in partition ${group.partition} within a day`;
      return new CairnError('overloaded', `${found} are as many as it remembers; send the request without a key`);
    }
    const answer = answerBytes(command, outcome, rows.count > 0);
    if (answer.length > MAX_ANSWER_BYTES) {
      rows.clear();
      const expected = `expected an answer of at most ${MAX_ANSWER_BYTES} bytes to a request with an Idempotency-Key`;
      return new CairnError('too_large', `${expected}, found ${answer.length}`);
    }
    const record = answer.length === 0 ? retry.fingerprint : Buffer.concat([retry.fingerprint, answer]);
    const length = rows.length + record.length + ROW_OVERHEAD_BYTES + retry.rowKey.bytes.length;
    if (length > limits.maxEntryBytes) {
      rows.clear();
      return tooLarge(length, limits.maxEntryBytes);
    }
    const expiresAt = revision + state.clockLag + KEPT_HOURS * HOUR;
    rows.put(RETRIES, retry.rowKey, record, expiresAt, '');
    if (++counts.count % COUNTED_EVERY === 0) {
      rows.put(RETRIES, countKey(hour), Buffer.from(String(counts.count)), expiresAt + HOUR, '');
    }
    return null;
  }

  /** Null: the numbers of the last leader must be read from disk first. */
  #countsOf({ partition, raft }: Group, hour: number, state: State): Counts | null {
    const known = this.#counts.get(partition);
    if (known?.term === raft.term) {
      if (known.hour !== hour) beginHour(known, hour);
      return known;
    }
    const byHour = new Map<number, number>();
    let isWhole = true;
    for (let each = hour - KEPT_HOURS + 1; each <= hour; each++) {
      const version = state.read(countKey(each), RETRIES);
      if (version === NOT_HERE) isWhole = false;
      else if (version !== null) byHour.set(each, countIn(version));
    }
    if (!isWhole) return null;
    const counts = { term: raft.term, byHour, hour: 0, count: 0, before: 0 };
    beginHour(counts, hour);
    this.#counts.set(partition, counts);
    return counts;
  }
}

function beginHour(counts: Counts, hour: number): void {
  const { byHour } = counts;
  if (counts.hour > 0) byHour.set(counts.hour, counts.count);
  counts.hour = hour;
  counts.count = byHour.get(hour) ?? 0;
  byHour.delete(hour);
  counts.before = 0;
  for (const [each, count] of byHour) {
    if (each > hour - KEPT_HOURS) counts.before += count;
    else byHour.delete(each);
  }
}

/** Kept, because what was read from disk is found by them. */
const countKeys = new Map<number, Key>();

function countKey(hour: number): Key {
  let key = countKeys.get(hour);
  if (key === undefined) {
    if (countKeys.size > 4 * KEPT_HOURS) countKeys.clear();
    countKeys.set(hour, (key = systemKey(Buffer.from(`count/${hour}`))));
  }
  return key;
}

function countIn({ bytes, recordStart, recordLength }: Version): number {
  const start = recordPayloadStart(bytes, recordStart, recordLength);
  return Number(textAt(bytes, start, recordStart + recordLength - start));
}

function textAt({ buffer, byteOffset }: Uint8Array, start: number, length: number): string {
  return Buffer.from(buffer, byteOffset + start, length).toString('latin1');
}
