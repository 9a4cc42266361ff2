import { expiryMsOf } from './expiries.ts';
import { byKey } from './linearizability.ts';
import { describeOperation, type Call, type Operation } from './operation.ts';
import type { Sighting } from './sighting.ts';

/** A read that was allowed to lag. Times are microseconds of the clock of all operations. */
export interface StaleRead {
  readonly id: number;
  readonly client: number;
  readonly key: string;
  /** Null for absent. */
  readonly found: { readonly value: string; readonly revision: number } | null;
  /** The bound that came with the answer. */
  readonly stalenessMs: number;
  /** The time of the highest history floor of any node. A compaction may have dropped what had expired by then. */
  readonly historyFloorMs?: number;
  readonly invoked: number;
  readonly returned: number;
}

/** Why a stale read breaks its promise. */
export interface StaleReadViolation {
  readonly message: string;
}

/**
 * Returns the first stale read that breaks its promise, or null. It must show a value that somebody
 * wrote. And it must not be older than its bound: it reflects all answers about its key from that
 * long before it began. `slack` is how much faster than real time a node's clock may run, as bounds
 * are in its time. An absent key must have been absent at some time (rule stale-reads-show-a-past-state).
 */
export function checkStaleReads(
  operations: readonly Operation[],
  reads: readonly StaleRead[],
  slack: number,
): StaleReadViolation | null {
  const keys = byKey(operations);
  for (const read of reads) {
    const message = judge(read, keys.get(read.key) ?? [], read.invoked - read.stalenessMs * 1000 * slack);
    if (message !== null) return { message: `${describe(read)}: ${message}` };
  }
  return null;
}

function judge(read: StaleRead, operations: readonly Operation[], bound: number): string | null {
  if (Number.isNaN(bound)) return 'it came without a bound';
  const newest = newestBefore(operations, bound);
  const least = newest === null ? 0 : revisionOf(newest);
  const begun = operations.filter(({ invoked }) => invoked < read.returned);
  if (read.found !== null) {
    const { value, revision } = read.found;
    const writer = begun.find(({ call }) => call.kind === 'put' && call.value === value);
    if (writer === undefined) return 'nobody had written that';
    const { outcome } = writer;
    if (outcome.kind !== 'unknown' && (outcome.kind !== 'written' || outcome.revision !== revision)) {
      return `its write was ${describeOperation(writer)}`;
    }
    if (revision < least) return `older than its bound: ${describeOperation(newest!)}`;
    // An expiry has no revision, so only a read shows that it has taken place.
    const missed = operations.find(
      (each) => each.outcome.kind === 'absent' && each.invoked > writer.returned && each.returned < bound,
    );
    return missed === undefined ? null : `older than its bound: ${describeOperation(missed)}`;
  }
  if (newest === null || newest.outcome.kind === 'deleted') return null;
  const deletes = begun.filter((each) => mayHaveDeleted(each, least));
  if (deletes.length === 0) return `older than its bound: ${describeOperation(newest)}`;
  const renewals = deletes.map((each) => renewalBefore(each, operations, read.historyFloorMs ?? 0));
  return renewals.includes(undefined) ? null : `the key was never absent: ${describeOperation(renewals[0]!)}`;
}

/** Whether the operation may have deleted the version with the revision `least`, or a later version. */
function mayHaveDeleted({ call, outcome }: Operation, least: number): boolean {
  if (call.kind !== 'delete') return false;
  if (outcome.kind === 'deleted') return outcome.revision > least;
  return outcome.kind === 'unknown' && (requiredRevision(call) ?? least) >= least;
}

/**
 * Returns the put that replaced the version which this delete or expiry requires, so that the key was not removed.
 * A version that has expired below the history floor does not count, because the replica may have dropped it.
 */
function renewalBefore(removal: Operation, operations: readonly Operation[], floorMs: number): Operation | undefined {
  const revision = requiredRevision(removal.call);
  if (revision === undefined) return undefined;
  const put = operations.find(({ id, call }) => id === -removal.id && call.kind === 'put')?.call;
  if (put?.kind === 'put' && expiryMsOf(revision, put.ttlMs!) <= floorMs) return undefined;
  return operations.find(({ call, outcome }) => outcome.kind === 'written' && requiredRevision(call) === revision);
}

function requiredRevision(call: Call): number | undefined {
  return call.kind !== 'get' && call.condition?.kind === 'revision' ? call.condition.revision : undefined;
}

/** The operation with the highest revision among those that had returned by then. */
function newestBefore(operations: readonly Operation[], bound: number): Operation | null {
  let newest: Operation | null = null;
  for (const operation of operations) {
    if (operation.returned >= bound) continue;
    if (revisionOf(operation) > (newest === null ? 0 : revisionOf(newest))) newest = operation;
  }
  return newest;
}

/**
 * The same history, but each unknown write whose value somebody saw took place before that answer.
 * If a stale read has shown a write that was not committed, other reads contradict it.
 */
export function provenBy(seen: ReadonlyMap<string, Sighting>, operations: readonly Operation[]): Operation[] {
  return operations.map((operation) => {
    const { call, outcome } = operation;
    const proof = call.kind === 'put' && outcome.kind === 'unknown' ? seen.get(call.value) : undefined;
    if (proof === undefined) return operation;
    return { ...operation, outcome: { kind: 'written', revision: proof.revision }, returned: proof.returned };
  });
}

function revisionOf({ outcome }: Operation): number {
  return 'revision' in outcome ? outcome.revision : 0;
}

function describe({ id, client, key, found, stalenessMs, invoked, returned }: StaleRead): string {
  const what = found === null ? 'absent' : `${found.value.slice(0, 24)} @${found.revision}`;
  return `stale read #${id} of client ${client}: ${key} -> ${what}, at most ${stalenessMs} ms old [${invoked}, ${returned}]`;
}
