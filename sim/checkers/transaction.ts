import { shorten, type Call, type Condition, type Operation, type Outcome } from './operation.ts';
import type { ScanItem } from './scan.ts';
import type { Sighting } from './sighting.ts';

/** Each key at most once in each list. */
export interface TransactionCall {
  /**
   * The revision that each of these keys must have, 0 for an absent one. Otherwise nothing is
   * written.
   */
  readonly compares: readonly { readonly key: string; readonly revision: number }[];
  readonly reads: readonly string[];
  readonly writes: readonly TransactionWrite[];
}

export interface TransactionWrite {
  readonly key: string;
  /** Null deletes the key. It must be compared too, so that the effect is known without an answer. */
  readonly value: string | null;
  readonly ttlMs?: number;
}

/** What the client was told. */
export type TransactionOutcome =
  /**
   * All comparisons held, and what was written has the revision `at`. If nothing was written, the
   * keys were like this at that revision. `items` are those of `reads` that existed, as they were
   * before the writes.
   */
  | { readonly kind: 'committed'; readonly at: number; readonly items: readonly ScanItem[] }
  /**
   * A comparison did not hold. `items` are all keys of the transaction that existed at the revision
   * `at`.
   */
  | { readonly kind: 'refused'; readonly at: number; readonly items: readonly ScanItem[] }
  /** It certainly did not take place, and tells nothing of the state. */
  | { readonly kind: 'failed' }
  /** It takes place once, at any time after it was invoked, or never. */
  | { readonly kind: 'unknown' };

/** Times and unique values are as in `Operation`. */
export interface Transaction {
  readonly id: number;
  readonly client: number;
  readonly call: TransactionCall;
  readonly outcome: TransactionOutcome;
  readonly invoked: number;
  readonly returned: number;
}

/** All keys that the transaction names, each once. */
export function keysOf({ compares, reads, writes }: TransactionCall): string[] {
  return [...new Set([...compares.map(({ key }) => key), ...reads, ...writes.map(({ key }) => key)])];
}

/** The revision of each key that the client was told, 0 for an absent one. */
export function revisionsTold(call: TransactionCall, outcome: TransactionOutcome): Map<string, number> {
  const told = new Map<string, number>();
  if (!('items' in outcome)) return told;
  if (outcome.kind === 'committed') for (const { key, revision } of call.compares) told.set(key, revision);
  for (const key of outcome.kind === 'committed' ? call.reads : keysOf(call)) told.set(key, 0);
  for (const { key, revision } of outcome.items) told.set(key, revision);
  return told;
}

/** The keys that it changed, if it was committed. A delete of an absent key changes nothing. */
export function keysChanged(call: TransactionCall, outcome: TransactionOutcome): string[] {
  if (outcome.kind !== 'committed') return [];
  const told = revisionsTold(call, outcome);
  return call.writes.flatMap(({ key, value }) => (value === null && told.get(key) === 0 ? [] : [key]));
}

/**
 * The same transactions, but one without an answer was committed if somebody saw a value of it. So
 * all its writes must be there, and its comparisons held.
 */
export function settle(transactions: readonly Transaction[], seen: ReadonlyMap<string, Sighting>): Transaction[] {
  return transactions.map((transaction) => {
    const { call, outcome } = transaction;
    if (outcome.kind !== 'unknown') return transaction;
    const sightings = call.writes.flatMap(({ value }) => (value === null ? [] : (seen.get(value) ?? [])));
    if (sightings.length === 0) return transaction;
    const first = sightings.reduce((a, b) => (b.returned < a.returned ? b : a));
    return {
      ...transaction,
      call: { ...call, reads: [] },
      outcome: { kind: 'committed', at: first.revision, items: [] },
      returned: first.returned,
    };
  });
}

/** The transaction as operations on single keys, for the checkers of those. */
export function partsOf(transaction: Transaction): Operation[] {
  const { id, client, call, outcome, invoked, returned } = transaction;
  const part = (key: string, own: Call, told: Outcome): Operation => {
    return { id, client, within: 'transaction', key, call: own, outcome: told, invoked, returned };
  };
  if (outcome.kind === 'failed' || outcome.kind === 'unknown') {
    const compared = new Map(call.compares.map(({ key, revision }) => [key, revision]));
    return call.writes.map((write) => part(write.key, callOf(write, compared.get(write.key)), outcome));
  }
  const told = revisionsTold(call, outcome);
  const changed = new Set(keysChanged(call, outcome));
  const found = new Map(outcome.items.map((item) => [item.key, item]));
  const refused = outcome.kind === 'refused' ? call.writes : [];
  return [
    ...keysOf(call).map((key) => {
      const revision = told.get(key);
      const write = changed.has(key) ? call.writes.find((each) => each.key === key) : undefined;
      if (write !== undefined) {
        return part(key, callOf(write, revision), {
          kind: write.value === null ? 'deleted' : 'written',
          revision: outcome.at,
        });
      }
      const item = found.get(key);
      if (item !== undefined) return part(key, { kind: 'get' }, { ...item, kind: 'found' });
      if (revision === 0) return part(key, { kind: 'get' }, { kind: 'absent' });
      // A comparison tells the revision without the value. So does a refused condition.
      return part(key, { kind: 'delete', condition: { kind: 'absent' } }, { kind: 'conflict', revision: revision! });
    }),
    ...refused.map((write) => part(write.key, callOf(write, undefined), { kind: 'failed' })),
  ];
}

/**
 * The write on the condition that nobody else writes the key after the transaction has found it.
 * `revision` is undefined if the transaction did not look at the key.
 */
function callOf({ value, ttlMs }: TransactionWrite, revision: number | undefined): Call {
  const condition: Condition | null =
    revision === undefined ? null : revision === 0 ? { kind: 'absent' } : { kind: 'revision', revision };
  if (value === null) return { kind: 'delete', condition };
  return { kind: 'put', value, condition, ...(ttlMs === undefined ? {} : { ttlMs }) };
}

export function describeTransaction({ id, client, call, outcome, invoked, returned }: Transaction): string {
  const steps = [
    ...call.compares.map(({ key, revision }) => `expect ${key} ${revision === 0 ? 'absent' : `@${revision}`}`),
    ...call.reads.map((key) => `get ${key}`),
    ...call.writes.map(({ key, value }) => (value === null ? `delete ${key}` : `put ${key} = ${shorten(value)}`)),
  ];
  const at = 'at' in outcome ? ` @${outcome.at}` : '';
  const end = returned === Infinity ? 'open' : String(returned);
  return `transaction #${id} client ${client} (${steps.join(', ')}) -> ${outcome.kind}${at} [${invoked}, ${end}]`;
}
