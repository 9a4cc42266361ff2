import { copyBytes, equalRanges } from '../../../base/bytes.ts';
import { invalidRequest, type CairnError } from '../../../base/errors.ts';
import { MAX_TTL_SECONDS, MIN_TTL_SECONDS } from '../../../base/times.ts';
import { MAX_SESSION_SLOTS, SESSION_CLIENT_BYTES } from '../../../encoding/codec/client-hot-codec.ts';
import { wire, type ResponseFields, type Request } from '../../../encoding/codec/client-protocol.ts';
import type { StoredVersion } from '../../../encoding/codec/versions.ts';
import type { CommandFields } from '../../../database/commands/command-codec.ts';
import type { Command, SessionCall } from '../../../database/commands/command.ts';
import type { ReadOptions } from '../../../database/reads/scan.ts';
import { MAX_BOUND_BYTES } from '../../../database/reads/user-keys.ts';
import { withRetry } from '../../../database/writes/idempotency/idempotency-keys.ts';
import { throwIf } from '../problem.ts';
import type { TcpLimits } from './limits.ts';

/** The members of the `oneof` of a Request in proto/client.proto. */
export type Body = NonNullable<Request['body']>;

export type FieldsOf<B extends Body> = NonNullable<Request[B]>;

/** Returns null for valid JSON. */
export type JsonCheck = (bytes: Uint8Array, start: number, length: number) => CairnError | null;

type ConditionFields = NonNullable<FieldsOf<'put'>['condition']>;

export const NO_BYTES = new Uint8Array(0);
/** The most revisions that one condition may list. */
const MAX_REVISIONS = 1000;
export const LATEST_READ: ReadOptions = { at: 0 };

export function ttlProblem(seconds: number, field: string): CairnError | null {
  if (seconds === 0 || (seconds >= MIN_TTL_SECONDS && seconds <= MAX_TTL_SECONDS)) return null;
  const expected = `expected ${field} to be 0 or from ${MIN_TTL_SECONDS} to ${MAX_TTL_SECONDS}`;
  return invalidRequest(`${expected}, found ${seconds}`);
}

/** Throws `invalid_request` for a consistency that this version does not know. */
export function readOptionsOf(fields: {
  readonly at?: number | null;
  readonly consistency?: number | null;
  readonly minRevision?: number | null;
  readonly everywhere?: boolean | null;
}): ReadOptions {
  const at = fields.at ?? 0;
  switch (fields.consistency ?? wire.Consistency.LINEARIZABLE) {
    case wire.Consistency.LINEARIZABLE:
      if (fields.everywhere) return { at, everywhere: true };
      return at === 0 ? LATEST_READ : { at };
    case wire.Consistency.STALE:
      return { ...(fields.everywhere && { everywhere: true }), ...staleRead(at, fields.minRevision ?? 0) };
    default:
      throw invalidRequest(`expected consistency 0 or 1, found ${fields.consistency}`);
  }
}

/** An edge may be offline for longer than the 49 days that `staleness_ms` can hold. */
export function stalenessField(stalenessMs = 0): number {
  return Math.min(stalenessMs, 0xffff_ffff);
}

export function staleRead(at: number, minRevision: number): ReadOptions {
  return minRevision === 0 ? { at, consistency: 'stale' } : { at, consistency: 'stale', minRevision };
}

/** Throws `invalid_request` if a bound of a watch, or a delimiter, is too long. */
export function checkBounds(...bounds: readonly (Uint8Array | null | undefined)[]): void {
  const length = Math.max(...bounds.map((bound) => bound?.length ?? 0));
  if (length <= MAX_BOUND_BYTES) return;
  throw invalidRequest(
    `the start or end key of the range is too long: expected at most ${MAX_BOUND_BYTES} bytes, found ${length}`,
  );
}

/** An empty condition is refused: it may have a member that only a later version knows. */
export function conditionProblem(fields: ConditionFields | null | undefined): CairnError | null {
  if (!fields) return null;
  const count = fields.revisions?.length ?? 0;
  if (count > MAX_REVISIONS) {
    const problem = `expected at most ${MAX_REVISIONS} revisions in a condition, found ${count}`;
    return invalidRequest(problem);
  }
  if (count > 0 || fields.exists || fields.absent || fields.unchangedSince) return null;
  const members = 'revisions, exists, absent or unchanged_since';
  return invalidRequest(`the condition of this write is empty; set one of its fields ${members}`);
}

export interface CommandChecks {
  readonly partitionCount: number;
  readonly limits: Pick<TcpLimits, 'maxValueBytes' | 'maxBatchKeys'>;
  readonly checkJson: JsonCheck;
}

export interface CheckedCommand {
  readonly command: Command;
  /** The errors of operations that were left out of a batch, by position. */
  readonly refused?: ReadonlyMap<number, CairnError>;
  /** The answer may hold stored values, so the call counts against the limit for reads. */
  readonly returnsValues?: boolean;
}

/** Adds the idempotency key or the session of a request. Idempotency keys belong to their user. */
export function idempotent(
  command: Command,
  { idempotencyKey, fingerprint, session }: CommandFields,
  user: string,
): Command {
  if (idempotencyKey && session) {
    throw invalidRequest('a request cannot have both an idempotency key and a session');
  }
  // The command was just decoded, so nothing else refers to it. A copy would cost more than its decoding.
  if (session) return Object.assign(command, { retry: sessionCallOf(session) });
  return idempotencyKey ? withRetry(command, idempotencyKey, fingerprint ?? '', user) : command;
}

export function sessionCallOf({
  client,
  slot,
  sequence,
  repeated,
}: NonNullable<CommandFields['session']>): SessionCall {
  const length = client?.length ?? 0;
  if (length !== SESSION_CLIENT_BYTES) {
    throw invalidRequest(`session.client: expected ${SESSION_CLIENT_BYTES} bytes, found ${length}`);
  }
  if (!sequence) throw invalidRequest('session.sequence: expected at least 1, found 0 or none');
  throwIf(slotProblem(slot ?? 0));
  const name = clientName(client!, 0);
  return { by: 'session', client: name, slot: slot ?? 0, sequence, isRepeated: repeated ?? false };
}

export function slotProblem(slot: number): CairnError | null {
  if (slot < MAX_SESSION_SLOTS) return null;
  return invalidRequest(`session.slot: expected less than ${MAX_SESSION_SLOTS}, found ${slot}`);
}

interface ClientName {
  readonly bytes: Uint8Array;
  readonly text: string;
}

/** A cache of recent session clients, indexed by the first byte of their random ids. */
const clients: ClientName[] = Array.from({ length: 256 }, () => ({
  bytes: new Uint8Array(SESSION_CLIENT_BYTES),
  text: '\0'.repeat(SESSION_CLIENT_BYTES),
}));

/** The name of a session's client in `bytes`. To make the string each time would take 0.4 us. */
export function clientName(bytes: Uint8Array, start: number): string {
  const known = clients[bytes[start]!]!;
  if (equalRanges(known.bytes, 0, bytes, start, SESSION_CLIENT_BYTES)) return known.text;
  const copy = copyBytes(bytes, start, SESSION_CLIENT_BYTES);
  const text = Buffer.from(copy).toString('latin1');
  clients[copy[0]!] = { bytes: copy, text };
  return text;
}

export function versionFields(version: StoredVersion | null): NonNullable<ResponseFields['get']> {
  // An absent version is an empty message.
  return version ?? {};
}
