// The checker of the rule appends-have-no-gaps, and of updates and filter comparisons. Clients do not
// learn the outcome of each call, so their answers are compared with the rows of committed entries.

import { REVISIONS_PER_MS } from '../../src/base/times.ts';
import { InvariantViolation } from './invariant-violation.ts';
import type { RowHistory } from './queries/row-history.ts';

const RULE = 'appends-have-no-gaps';
/** The records of retries expire after a day, which passes at once if a clock is that far ahead. */
const RETENTION = 23 * 3_600_000 * REVISIONS_PER_MS;
/** The value that a transaction across partitions puts under a number that no append has taken yet. */
export const SQUATTER = '-1';

/** The calls with this id or a higher one also put an order, which has no hash tag, in the same transaction. */
export const FIRST_CHECKOUT = 1_000_000;

export interface RoomKeys {
  /** The key of a `RoomValue`. */
  readonly room: string;
  readonly counter: string;
  /** The value of a message is the id of the call that has appended it. */
  readonly prefix: string;
  /** The key of an order is this prefix and the id of its call. */
  readonly orders: string;
}

export interface RoomValue {
  /** Each join increments `joins`, and adds the id of its call to `members`. */
  readonly joins?: number;
  readonly members?: readonly number[];
  readonly speakers?: readonly string[];
}

export type RoomAnswer = { readonly revision: number } & (
  | { readonly kind: 'append'; readonly id: number; readonly number: number }
  | { readonly kind: 'join'; readonly id: number }
  /** A transaction has compared the room with the filter `{speakers: speaker}`. */
  | { readonly kind: 'filter'; readonly speaker: string; readonly succeeded: boolean }
);

export function messageKey({ prefix }: RoomKeys, number: number): string {
  return prefix + String(number).padStart(16, '0');
}

/** Throws an InvariantViolation. A call that is retried across a forced promotion may append twice. */
export function checkRoom(
  keys: RoomKeys,
  history: RowHistory,
  answers: readonly RoomAnswer[],
  mayRepeat = false,
): void {
  checkMessages(keys, history, mayRepeat);
  checkOrders(keys, history);
  checkJoins(keys, history);
  for (const answer of answers) checkAnswer(keys, history, answer);
}

function checkMessages(keys: RoomKeys, history: RowHistory, mayRepeat: boolean): void {
  const counts = history.versionsOf(keys.counter);
  const revisionOfCall = new Map<string | null, number>();
  for (const [i, { payload, revision }] of counts.entries()) {
    if (payload !== String(i + 1)) throw broken(`version ${i + 1} of ${keys.counter} is ${payload}`);
    const key = messageKey(keys, i + 1);
    const message = history.versionsOf(key).at(-1);
    if (message?.revision !== revision || !isMessage(message.payload))
      throw broken(`expected ${key} @${revision}, found ${message?.payload ?? 'nothing'} @${message?.revision ?? 0}`);
    if (history.find(key, revision - 1) !== null) throw broken(`the append @${revision} has overwritten ${key}`);
    const first = revisionOfCall.get(message.payload) ?? -Infinity;
    if (revision - first < RETENTION && !mayRepeat)
      throw broken(`call ${message.payload} has appended @${first} and @${revision}`);
    revisionOfCall.set(message.payload, revision);
  }
  const versions = history.keysUnder(keys.prefix).flatMap((key) => history.versionsOf(key));
  const messages = versions.filter(({ payload }) => isMessage(payload)).length;
  if (messages !== counts.length) throw broken(`${keys.counter} is ${counts.length}, beside ${messages} messages`);
}

/** A checkout writes its message and its order at one revision, or neither of them. */
function checkOrders({ prefix, orders }: RoomKeys, history: RowHistory): void {
  const checkoutsUnder = (start: string): Set<string> => {
    const versions = history.keysUnder(start).flatMap((key) => history.versionsOf(key));
    const ofCheckouts = versions.filter(({ payload }) => Number(payload) >= FIRST_CHECKOUT);
    return new Set(ofCheckouts.map(({ payload, revision }) => `call ${payload} @${revision}`));
  };
  const [half] = checkoutsUnder(prefix).symmetricDifference(checkoutsUnder(orders));
  if (half !== undefined) throw broken(`${half} has written only one of its message and its order`);
}

/** Each version keeps the members of the previous version, and adds at most one. */
function checkJoins({ room }: RoomKeys, history: RowHistory): void {
  let before: Required<Omit<RoomValue, 'speakers'>> = { joins: 0, members: [] };
  const versions = history.versionsOf(room);
  for (const { payload, revision } of versions) {
    const { joins = 0, members = [] } = JSON.parse(payload ?? '{}') as RoomValue;
    const added = members.length - before.members.length;
    const mayRepeat = revision - versions[0]!.revision > RETENTION;
    const isCounted = joins - before.joins === added || (mayRepeat && joins === before.joins + 1);
    if (!isCounted || added > 1 || before.members.some((id, i) => members[i] !== id))
      throw new InvariantViolation(
        'updates lose nothing',
        `${room} @${revision} is ${payload} after ${JSON.stringify(before)}`,
      );
    before = { joins, members };
  }
}

function checkAnswer(keys: RoomKeys, history: RowHistory, answer: RoomAnswer): void {
  const { revision } = answer;
  const room = JSON.parse(history.find(keys.room, revision)?.payload ?? '{}') as RoomValue;
  if (answer.kind === 'append') {
    const key = messageKey(keys, answer.number);
    const row = history.find(key, Number.MAX_SAFE_INTEGER);
    if (row?.revision !== revision || row.payload !== String(answer.id))
      throw broken(
        `call ${answer.id} was answered with ${key} @${revision}, which is ${row?.payload} @${row?.revision}`,
      );
  } else if (answer.kind === 'join') {
    if (room.members?.includes(answer.id) !== true)
      throw new InvariantViolation('updates lose nothing', `${keys.room} lacks the member ${answer.id} @${revision}`);
  } else if (answer.succeeded !== (room.speakers ?? []).includes(answer.speaker)) {
    const found = `${keys.room} has the speakers [${room.speakers?.join() ?? ''}] @${revision}`;
    throw new InvariantViolation(
      'serializability',
      `${found}, but a filter for ${answer.speaker} was ${answer.succeeded}`,
    );
  }
}

function isMessage(payload: string | null): boolean {
  return payload !== null && payload !== SQUATTER;
}

function broken(problem: string): InvariantViolation {
  return new InvariantViolation(RULE, problem);
}
