import { byKey } from './linearizability.js';
import { describeOperation, type Operation } from './operation.js';
import type { Sighting } from './sighting.js';

/** A read that was allowed to lag. Times are microseconds of the clock of all operations. */
export interface StaleRead {
  readonly id: number;
  readonly client: number;
  readonly key: string;
  /** Null for absent. */
  readonly found: { readonly value: string; readonly revision: number } | null;
  /** The bound that came with the answer. */
  readonly stalenessMs: number;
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
 * are in its time.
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
    return revision < least ? `older than its bound: ${describeOperation(newest!)}` : null;
  }
  if (newest === null || newest.outcome.kind === 'deleted') return null;
  const isMaybeDeleted = begun.some(
    ({ call, outcome }) =>
      call.kind === 'delete' &&
      (outcome.kind === 'unknown' || (outcome.kind === 'deleted' && outcome.revision > least)),
  );
  return isMaybeDeleted ? null : `older than its bound: ${describeOperation(newest)}`;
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
