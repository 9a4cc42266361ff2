import { copyInto, equalRanges } from '../../../base/bytes.ts';
import { invalidRequest, CairnError } from '../../../base/errors.ts';
import { xxHash32 } from '../../../base/hash.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import type { PartitionLayout } from '../../../base/placement.ts';
import { crc32c } from '../../../encoding/codec/crc32c.ts';
import { ROW_OVERHEAD_BYTES } from '../../../replication/groups/rows.ts';
import { recordPayloadStart } from '../../../storage/lsm/record.ts';
import { RETRIES } from '../../../storage/lsm/row-key.ts';
import { encodeCommandFrame } from '../../commands/command-codec.ts';
import { isPlainPut, plainPut } from '../../commands/put.ts';
import { hasOneKey, type Command, type KeyedCall, type Outcome } from '../../commands/command.ts';
import { systemKey, type Key } from '../../commands/key.ts';
import { NOT_HERE, payloadOf, type NeedsFetch, type State, type Version } from '../../commands/state.ts';
import { tooLarge } from '../../commands/write-limits.ts';
import { DailyCounts, DAY } from './daily-counts.ts';
import { answerBytes, recordedAnswer, type RecordedAnswer } from './recorded-answer.ts';
import { RECORD_COUNTS, RESERVATION_COUNTS, RESERVATION_PREFIX, reservationPartitionOf } from './row-placement.ts';
import type { Evaluation } from '../step.ts';

/**
 * The limit for one partition within 24 hours. It does not shrink at a split, because one key may get all writes, and a
 * batch has a record in each of its partitions. A record takes some 100 bytes on disk.
 */
const MAX_RECORDS = 64_000_000;
/**
 * Reservations are counted apart. Hashes spread them evenly, and each request also has a record, so
 * the limit of records is reached first.
 */
const MAX_RESERVATIONS = 2 * MAX_RECORDS;
const MAX_NAME_LENGTH = 255;
/** This exceeds the longest names of a user and of an idempotency key together. */
export const MAX_RECORD_KEY_BYTES = 1024;
/** The prefix of the keys of records. */
export const RECORD_PREFIX: Uint8Array = Buffer.from('key/');
/** A fingerprint is two hashes in hexadecimal. */
export const FINGERPRINT_BYTES = 16;
/** The answer of a transaction contains the values that it has read. */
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
    throw invalidRequest(`${expected}, found ${JSON.stringify(name.slice(0, 40))}`);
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

/** Returns null for a name that can't be used. */
function rowKeyOf(name: string, user: string): Key | null {
  if (name.length > MAX_NAME_LENGTH || name.startsWith(' ') || name.endsWith(' ')) return null;
  // No name has a zero byte.
  const prefix = user === '' ? RECORD_PREFIX : Buffer.from(`key/${user}\0`);
  const bytes = new Uint8Array(prefix.length + name.length);
  copyInto(bytes, 0, prefix);
  for (let i = 0; i < name.length; i++) {
    const code = name.charCodeAt(i);
    if (code < 0x20 || code > 0x7e) return null;
    bytes[prefix.length + i] = code;
  }
  return systemKey(bytes);
}

/** Equal requests get equal fingerprints, whatever node and protocol they come through. */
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

/** The key of the reservation that belongs to a record. */
export function reservationKeyOf(recordKey: Uint8Array): Key {
  const bytes = new Uint8Array(RESERVATION_PREFIX.length + recordKey.length);
  copyInto(bytes, 0, RESERVATION_PREFIX);
  copyInto(bytes, RESERVATION_PREFIX.length, recordKey);
  return systemKey(bytes);
}

/**
 * Whether the command's only key is in the partition of its reservation, so both share an entry.
 */
export function bringsOwnReservation(command: Command, { rowKey }: KeyedCall, layout: PartitionLayout): boolean {
  return hasOneKey(command) && command.key.partition === reservationPartitionOf(rowKey.hash, layout);
}

/** Whether a record or reservation is that of the request with this fingerprint. */
export function hasFingerprint({ bytes, recordStart, recordLength }: Version, fingerprint: Uint8Array): boolean {
  return equalRanges(bytes, recordPayloadStart(bytes, recordStart, recordLength), fingerprint, 0, FINGERPRINT_BYTES);
}

export function keyReused(): CairnError {
  const text = 'this Idempotency-Key was used for another request; use a new key for each request';
  return new CairnError('idempotency_key_reused', text);
}

/**
 * Remembers writes by the idempotency key that a user gave them: a row with the fingerprint of the
 * request and its answer (recorded-answer.ts). Answers that write nothing, such as 412, are
 * recorded too. A reservation (reservations.ts) is such a row under another key.
 */
export class IdempotencyKeys {
  readonly #layout: PartitionLayout;
  readonly #records = new DailyCounts(RECORD_COUNTS);
  readonly #reservations = new DailyCounts(RESERVATION_COUNTS);
  /** The keys are cached, because versions that were read from disk are looked up by identity. */
  readonly #ownReservationKeys = new WeakMap<KeyedCall, Key>();

  constructor(layout: PartitionLayout) {
    this.#layout = layout;
  }

  /** Returns the recorded answer, or null for a request that is new. */
  recordOf(command: Command, retry: KeyedCall, state: State): RecordedAnswer | CairnError | NeedsFetch | null {
    if (bugPlanted('idempotency-key-not-asked')) return null;
    const version = state.read(retry.rowKey, RETRIES);
    const reservationKey = this.#ownReservationKey(command, retry);
    if (version === null || version === NOT_HERE) {
      const reservation = reservationKey === null ? null : state.read(reservationKey, RETRIES);
      if (version === NOT_HERE || reservation === NOT_HERE) return 'needs-fetch';
      return reservation === null || hasFingerprint(reservation, retry.fingerprint) ? null : keyReused();
    }
    if (!hasFingerprint(version, retry.fingerprint)) return keyReused();
    return recordedAnswer(payloadOf(version).subarray(FINGERPRINT_BYTES), version.revision);
  }

  /** Adds the record to `rows`. If it returns an error, `rows` is empty. */
  record(
    command: Command,
    retry: KeyedCall,
    outcome: Outcome,
    { group, state, limits, revision, rows }: Evaluation,
  ): CairnError | NeedsFetch | null {
    const isClaim = retry.isReservation === true;
    const counted = isClaim ? this.#reservations : this.#records;
    const counts = counted.of(group, revision, state);
    if (counts === null) return 'needs-fetch';
    const total = counts.before + counts.count;
    if (total >= (isClaim ? MAX_RESERVATIONS : MAX_RECORDS)) {
      rows.clear();
      const what = isClaim ? 'claims of' : 'writes with';
      const found = `${total} ${what} an Idempotency-Key in partition ${group.partition} within a day`;
      return new CairnError(
        'overloaded',
        `${found} have reached the limit; send the request without the Idempotency-Key header, or retry later`,
      );
    }
    const answer = answerBytes(command, outcome, rows.count > 0 || isClaim);
    if (answer.length > MAX_ANSWER_BYTES) {
      rows.clear();
      const problem =
        'the response is too large to store for an Idempotency-Key, so nothing was written: ' +
        `expected at most ${MAX_ANSWER_BYTES} bytes`;
      return new CairnError('too_large', `${problem}, found ${answer.length}`, {
        extra: { maxResponseBytes: MAX_ANSWER_BYTES },
      });
    }
    const expiresAt = state.retentionStart(revision) + DAY;
    // The limit of records bounds these reservations too.
    const reservationKey = this.#ownReservationKey(command, retry);
    if (reservationKey !== null) rows.put(RETRIES, reservationKey, retry.fingerprint, expiresAt, '');
    const record = answer.length === 0 ? retry.fingerprint : Buffer.concat([retry.fingerprint, answer]);
    const length = rows.length + record.length + ROW_OVERHEAD_BYTES + retry.rowKey.bytes.length;
    if (length > limits.maxEntryBytes) {
      rows.clear();
      return tooLarge(length, limits.maxEntryBytes);
    }
    rows.put(RETRIES, retry.rowKey, record, expiresAt, '');
    counted.add(counts, rows, expiresAt);
    return null;
  }

  /** Returns null unless the entry of the command has to reserve the key. */
  #ownReservationKey(command: Command, retry: KeyedCall): Key | null {
    if (!bringsOwnReservation(command, retry, this.#layout)) return null;
    let key = this.#ownReservationKeys.get(retry);
    if (key === undefined) this.#ownReservationKeys.set(retry, (key = reservationKeyOf(retry.rowKey.bytes)));
    return key;
  }
}
