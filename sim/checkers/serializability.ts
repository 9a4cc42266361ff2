import { REVISIONS_PER_MS } from '../../src/base/times.ts';
import { describeWrite, KnownWrites, type KnownWrite } from './known-writes.ts';
import { describeOperation, type Operation } from './operation.ts';
import { compareKeys, isInRange, type Scan, type ScanItem } from './scan.ts';
import { checkOrder, type SerialEvent } from './serial-order.ts';
import { describeTransaction, keysChanged, revisionsTold, type Transaction } from './transaction.ts';

export interface SerializabilityViolation {
  readonly rule:
    /** Two writes of one key have the same revision. */
    | 'revision'
    /** A scan shows keys out of order, or out of its range. */
    | 'shape'
    /** A transaction was committed or refused against what it read itself. */
    | 'comparison'
    /** A read shows what is newer than its revision. */
    | 'above'
    /** A value was never written, or by a write that did not take place, or at another revision. */
    | 'value'
    /** A read shows another version of a key than the newest one at its revision. */
    | 'snapshot'
    /** The same, but it shows another key that was written together with the missing version. */
    | 'torn'
    /** A read shows a value whose ttl had ended. */
    | 'expired'
    /** No order explains the answers without an effect before its cause. */
    | 'order';
  readonly message: string;
}

/** A scan or a transaction. */
interface View extends SerialEvent {
  /** It shows all writes up to this revision. */
  readonly upTo: number;
  readonly items: readonly ScanItem[];
  /** The revision of each key in `reads`, 0 for an absent one. */
  readonly revisions: ReadonlyMap<string, number>;
}

/**
 * Checks that the history of all keys is strictly serializable. Returns the first violation, or
 * null. `operations` has the parts of the transactions too (`partsOf`).
 *
 * This needs no search, as values are unique and revisions order the writes of each key: a read of
 * several keys at T shows every write up to T and none above. A transaction with the revision T
 * finds all that is below T. So nobody can have written between what it found and its own writes:
 * that would be a lost update or write skew.
 *
 * What only concerns one key is left to the linearizability checker. `laggedAt` has the times at which a leader
 * extended a ttl (`GroupHost.clockLag`).
 */
export function checkSerializable(
  operations: readonly Operation[],
  scans: readonly Scan[],
  transactions: readonly Transaction[],
  laggedAt: readonly number[] = [],
): SerializabilityViolation | null {
  const writes = new KnownWrites(operations, scans, transactions);
  if (writes.repeated !== null) {
    const [a, b] = writes.repeated;
    return { rule: 'revision', message: `${describeWrite(b)} has the revision of ${describeWrite(a)}` };
  }
  const { keys } = writes;
  const views: View[] = [];
  for (const scan of scans) {
    const view = viewOfScan(scan, keys);
    const violation = checkShape(scan, view) ?? checkView(view, writes, laggedAt);
    if (violation !== null) return violation;
    views.push(view);
  }
  for (const transaction of transactions) {
    if (!('at' in transaction.outcome)) continue;
    const view = viewOfTransaction(transaction, transaction.outcome);
    const violation = checkComparisons(transaction, view) ?? checkView(view, writes, laggedAt);
    if (violation !== null) return violation;
    views.push(view);
  }
  const message = checkOrder([...views, ...singleEvents(operations, writes)]);
  return message === null ? null : { rule: 'order', message };
}

function viewOfScan(scan: Scan, keys: readonly string[]): View {
  const { id, client, startKey, endKey, at, isLatest, items, invoked, returned } = scan;
  const reads = keys.filter((key) => isInRange(key, scan));
  const revisions = new Map(reads.map((key) => [key, 0]));
  for (const { key, revision } of items) revisions.set(key, revision);
  const range = `["${startKey}", ${endKey === null ? 'end' : `"${endKey}"`})`;
  const describe = (): string => `scan #${id} client ${client} over ${range} @${at} [${invoked}, ${returned}]`;
  return { at, upTo: at, items, revisions, reads, writes: [], isLatest, invoked, returned, describe };
}

function viewOfTransaction(
  transaction: Transaction,
  { at, items }: { readonly at: number; readonly items: readonly ScanItem[] },
): View {
  const { call, outcome, invoked, returned } = transaction;
  const revisions = revisionsTold(call, outcome);
  const writes = keysChanged(call, outcome);
  const upTo = writes.length === 0 ? at : at - 1;
  const describe = (): string => describeTransaction(transaction);
  return {
    at,
    upTo,
    items,
    revisions,
    reads: [...revisions.keys()],
    writes,
    isLatest: true,
    invoked,
    returned,
    describe,
  };
}

/** Gets and writes of single keys. Who finds a key absent does not tell since when. */
function singleEvents(operations: readonly Operation[], writes: KnownWrites): SerialEvent[] {
  const event = (operation: Operation, at: number, keys: Pick<SerialEvent, 'reads' | 'writes'>): SerialEvent => {
    const { invoked, returned } = operation;
    return { at, ...keys, isLatest: true, invoked, returned, describe: () => describeOperation(operation) };
  };
  const reads = operations.flatMap((operation) => {
    const { key, outcome, within } = operation;
    const isRead = outcome.kind === 'found' || (outcome.kind === 'conflict' && outcome.revision > 0);
    return isRead && within === undefined ? [event(operation, outcome.revision, { reads: [key], writes: [] })] : [];
  });
  const single = writes.all.filter(({ operation }) => operation.within === undefined);
  return [
    ...reads,
    ...single.map(({ key, revision, operation }) => event(operation, revision, { reads: [], writes: [key] })),
  ];
}

function fault(rule: SerializabilityViolation['rule'], view: View, what: string): SerializabilityViolation {
  return { rule, message: `${view.describe()}: ${what}` };
}

function checkShape(scan: Scan, view: View): SerializabilityViolation | null {
  let last: ScanItem | undefined;
  for (const item of scan.items) {
    if (!isInRange(item.key, scan)) return fault('shape', view, `${item.key} is not in its range`);
    if (last !== undefined && compareKeys(last.key, item.key) >= 0) {
      return fault('shape', view, `${item.key} comes after ${last.key}`);
    }
    last = item;
  }
  return null;
}

/** A transaction is committed exactly if its comparisons hold for what it read. */
function checkComparisons({ call, outcome }: Transaction, view: View): SerializabilityViolation | null {
  const shown = new Map(view.items.map(({ key, revision }) => [key, revision]));
  const read = new Set(outcome.kind === 'committed' ? call.reads : view.reads);
  const wrong = call.compares.find(({ key, revision }) => read.has(key) && (shown.get(key) ?? 0) !== revision);
  if ((wrong === undefined) === (outcome.kind === 'committed')) return null;
  if (wrong === undefined) return fault('comparison', view, 'refused, although all comparisons hold for what it read');
  const found = shown.get(wrong.key);
  return fault(
    'comparison',
    view,
    `committed, but it read ${wrong.key} ${found === undefined ? 'absent' : `@${found}`}`,
  );
}

function checkView(view: View, writes: KnownWrites, laggedAt: readonly number[]): SerializabilityViolation | null {
  for (const item of view.items) {
    const violation = checkItem(item, view, writes);
    if (violation !== null) return violation;
  }
  for (const [key, revision] of view.revisions) {
    const newest = writes.newest(key, view.upTo);
    if (newest === undefined) continue;
    const isShown =
      revision === 0
        ? newest.value === null || writes.mayBeGone(newest, view.returned)
        : // A comparison may name a write that nobody else has seen.
          newest.revision < revision || (newest.revision === revision && newest.value !== null);
    if (!isShown) return missing(newest, revision, view, writes);
    if (newest.revision === revision && endOf(newest) <= view.at && !mayBeExtended(newest, laggedAt)) {
      return fault('expired', view, `finds ${describeWrite(newest)}, which ended @${endOf(newest)}`);
    }
  }
  return null;
}

/** The value was written to its key, and was not refused, and has its one revision. */
function checkItem(
  { key, value, revision }: ScanItem,
  view: View,
  writes: KnownWrites,
): SerializabilityViolation | null {
  if (revision > view.upTo) return fault('above', view, `${key} has revision @${revision}`);
  const writer = writes.writerOf(value);
  if (writer?.key !== key) return fault('value', view, `${key} holds ${value}, which nobody wrote there`);
  const known = writes.withValue(value);
  if (known === undefined) {
    const what = `${key} holds the value of a write that did not take place: ${describeOperation(writer)}`;
    return fault('value', view, what);
  }
  if (known.revision === revision) return null;
  return fault('value', view, `${key} holds ${value} @${revision}, but the write was ${describeWrite(known)}`);
}

function missing(newest: KnownWrite, revision: number, view: View, writes: KnownWrites): SerializabilityViolation {
  const what = `finds ${newest.key} ${revision === 0 ? 'absent' : `@${revision}`}, expected ${describeWrite(newest)}`;
  const together = writes.all.find(
    (write) => write.revision === newest.revision && (view.revisions.get(write.key) ?? 0) >= write.revision,
  );
  if (together === undefined) return fault('snapshot', view, what);
  return fault('torn', view, `${what}. It reflects ${describeWrite(together)}, which was written with it`);
}

/** The revision from which the value is absent. */
function endOf({ revision, operation: { call } }: KnownWrite): number {
  return call.kind === 'put' && call.ttlMs !== undefined
    ? revision + Math.ceil(call.ttlMs) * REVISIONS_PER_MS
    : Infinity;
}

function mayBeExtended({ operation: { invoked, returned } }: KnownWrite, laggedAt: readonly number[]): boolean {
  // The points of a history run ahead of the time by some microseconds.
  return laggedAt.some((at) => invoked - 1000 <= at && at <= returned);
}
