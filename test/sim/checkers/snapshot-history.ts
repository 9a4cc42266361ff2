import type { Prng } from '../../../sim/prng.ts';
import type { Operation, Outcome } from '../../../sim/checkers/operation.ts';
import { compareKeys, isInRange, type Scan, type ScanItem } from '../../../sim/checkers/scan.ts';
import {
  keysOf,
  type Transaction,
  type TransactionCall,
  type TransactionOutcome,
} from '../../../sim/checkers/transaction.ts';

export interface SnapshotHistoryOptions {
  readonly steps: number;
  readonly clients: number;
  readonly partitions: number;
  readonly keysPerPartition: number;
  readonly unknownShare: number;
  /**
   * Raise the partitions' clocks to a scan's instant. Otherwise scans show effects without their
   * cause.
   */
  readonly raise: boolean;
  /** The share of steps that are transactions; 0 by default. */
  readonly transactionShare?: number;
}

export interface SnapshotHistory {
  /** Without the parts of transactions. */
  readonly operations: Operation[];
  readonly scans: Scan[];
  readonly transactions: Transaction[];
}

interface Version {
  readonly value: string | null;
  readonly revision: number;
}

/**
 * A history of partitions whose clocks differ: revisions follow the time only within one partition.
 */
export function snapshotHistory(prng: Prng, options: SnapshotHistoryOptions): SnapshotHistory {
  const operations: Operation[] = [];
  const scans: Scan[] = [];
  const transactions: Transaction[] = [];
  const versions = new Map<string, Version[]>();
  const clocks = Array.from({ length: options.partitions }, () => ({ skew: prng.below(200), last: 0 }));
  const keys = clocks.flatMap((_, partition) =>
    Array.from({ length: options.keysPerPartition }, (_unused, i) => `k${i}:${partition}`),
  );
  keys.sort(compareKeys);
  const busyUntil = Array.from({ length: options.clients }, () => 0);

  const give = (partition: number, now: number): number => {
    const clock = clocks[partition]!;
    clock.last = Math.max(Math.floor(now) + clock.skew, clock.last + 1);
    return clock.last * options.partitions + partition;
  };
  const readAt = (at: number, key: string): Version | undefined =>
    versions.get(key)?.findLast(({ revision }) => revision <= at);

  const found = (key: string): ScanItem[] => {
    const { value = null, revision = 0 } = versions.get(key)?.at(-1) ?? {};
    return value === null ? [] : [{ key, value, revision }];
  };
  const anyTransaction = (id: number): TransactionCall => {
    const chosen = [...new Set(Array.from({ length: prng.between(1, 4) }, () => prng.pick(keys)))];
    const roles = chosen.map((key) => ({ key, isCompared: prng.chance(0.6), isWritten: prng.chance(0.6) }));
    return {
      compares: roles.flatMap(({ key, isCompared }) => {
        const revision = found(key)[0]?.revision ?? 0;
        return isCompared ? [{ key, revision: prng.chance(0.9) ? revision : Math.max(0, revision - 1) }] : [];
      }),
      reads: roles.flatMap(({ key, isCompared, isWritten }) =>
        (isCompared || isWritten) && prng.chance(0.5) ? [] : [key],
      ),
      writes: roles.flatMap(({ key, isCompared, isWritten }, i) => {
        return isWritten ? [{ key, value: isCompared && prng.chance(0.2) ? null : `v${id}.${i}` }] : [];
      }),
    };
  };
  /** Its revision is above those of all its partitions, and all later ones are above it. */
  const commit = (call: TransactionCall, now: number): TransactionOutcome => {
    const holds = call.compares.every(({ key, revision }) => (found(key)[0]?.revision ?? 0) === revision);
    const items = (holds ? call.reads : keysOf(call)).flatMap(found);
    const partitions = keysOf(call).map((key) => Number(key.split(':')[1]));
    const own = partitions.map((partition) => clocks[partition]!);
    const last = Math.max(Math.floor(now) + own[0]!.skew, ...own.map((clock) => clock.last + 1));
    for (const clock of own) clock.last = last;
    const at = last * options.partitions + partitions[0]!;
    if (!holds) return { kind: 'refused', at, items };
    for (const { key, value } of call.writes) {
      if (value !== null || found(key).length > 0) {
        versions.set(key, [...(versions.get(key) ?? []), { value, revision: at }]);
      }
    }
    return { kind: 'committed', at, items };
  };

  for (let id = 0; id < options.steps; id++) {
    // Steps take place in order, at `now`. Each began before and returns later. Until then its
    // client does nothing else.
    const now = id * 10 + prng.unit();
    const client = prng.below(options.clients);
    const invoked = Math.max(busyUntil[client]!, now - prng.below(60));
    const returned = now + prng.below(60) + prng.unit();
    if (invoked >= now) continue;
    busyUntil[client] = returned;
    if (prng.chance(0.15)) {
      const newest = Math.max(...clocks.map(({ last }) => last));
      const instant = Math.max(newest, Math.floor(now) + clocks[0]!.skew);
      if (options.raise) for (const clock of clocks) clock.last = Math.max(clock.last, instant);
      const isLatest = prng.chance(0.8);
      const told = operations.flatMap(({ outcome }) => ('revision' in outcome ? [outcome.revision] : []));
      const past = told.length === 0 ? 0 : prng.pick(told);
      const at = isLatest ? instant * options.partitions + options.partitions - 1 : past;
      const [startKey, endKey] = prng.chance(0.5) ? ['', null] : [prng.pick(keys), prng.pick([null, ...keys])];
      const range = { startKey, endKey };
      const items = keys.flatMap((key) => {
        const version = isInRange(key, range) ? readAt(at, key) : undefined;
        const { value = null, revision = 0 } = version ?? {};
        return value === null ? [] : [{ key, value, revision }];
      });
      scans.push({ id, client, ...range, at, isLatest, items, invoked, returned });
      continue;
    }
    if (prng.chance(options.transactionShare ?? 0)) {
      const call = anyTransaction(id);
      const isUnknown = prng.chance(options.unknownShare);
      const outcome: TransactionOutcome = isUnknown && prng.chance(0.5) ? { kind: 'unknown' } : commit(call, now);
      const told = isUnknown ? ({ outcome: { kind: 'unknown' }, returned: Infinity } as const) : { outcome, returned };
      transactions.push({ id, client, call, invoked, ...told });
      continue;
    }
    const key = prng.pick(keys);
    const partition = Number(key.split(':')[1]);
    const state = versions.get(key)?.at(-1);
    const base = { id, client, key, invoked };
    if (prng.chance(0.2)) {
      const outcome: Outcome =
        state === undefined || state.value === null
          ? { kind: 'absent' }
          : { kind: 'found', value: state.value, revision: state.revision };
      operations.push({ ...base, call: { kind: 'get' }, outcome, returned });
      continue;
    }
    const isDelete = prng.chance(0.15);
    const value = isDelete ? null : `v${id}`;
    const isKnown = !prng.chance(options.unknownShare);
    const call =
      value === null
        ? ({ kind: 'delete', condition: null } as const)
        : ({ kind: 'put', value, condition: null } as const);
    const takesPlace = isKnown || prng.chance(0.5);
    let outcome: Outcome = { kind: 'unknown' };
    if (takesPlace && isDelete && (state?.value ?? null) === null) {
      outcome = { kind: 'nothing' };
    } else if (takesPlace) {
      const revision = give(partition, now);
      versions.set(key, [...(versions.get(key) ?? []), { value, revision }]);
      outcome = { kind: isDelete ? 'deleted' : 'written', revision };
    }
    if (isKnown) operations.push({ ...base, call, outcome, returned });
    else operations.push({ ...base, call, outcome: { kind: 'unknown' }, returned: Infinity });
  }
  return { operations, scans, transactions };
}
