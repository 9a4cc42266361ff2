import { hashKey } from '../../src/database/commands/key.ts';
import type { Finding } from '../../src/server/salvage/findings.ts';
import { describeWrite, KnownWrites, type KnownWrite } from './known-writes.ts';
import type { Operation } from './operation.ts';
import type { ScanItem } from './scan.ts';

export interface Salvaged {
  readonly items: readonly ScanItem[];
  /** The findings that may explain a missing write. */
  readonly findings: readonly Finding[];
  readonly partitions: number;
}

/**
 * Rule salvage-reports-every-loss. `operations` is the history at the moment at which the disks were copied. Returns
 * null, or what is wrong.
 */
export function checkSalvaged(
  { items, findings, partitions }: Salvaged,
  operations: readonly Operation[],
): string | null {
  const writes = new KnownWrites(operations, [], []);
  const required = writes.all;
  for (const { key, value, revision } of items) {
    const writer = writes.writerOf(value);
    if (writer?.key !== key) return `nobody wrote ${key} @${revision}`;
    if (writer.within !== 'transaction') continue;
    // One saved part of a transaction requires all other parts, even if its client had no response.
    for (const operation of operations) {
      const { id, call, outcome } = operation;
      if (id !== writer.id || call.kind === 'get' || outcome.kind === 'conflict') continue;
      required.push({ key: operation.key, value: call.kind === 'put' ? call.value : null, revision, operation });
    }
  }
  const saved = new Map(items.map((item) => [item.key, item]));
  for (const write of required) {
    const item = saved.get(write.key);
    const newest = writes.newest(write.key, Infinity);
    if (newest !== undefined && newest.revision > write.revision) continue;
    if (item === undefined ? mayBeAbsent(write, writes) : item.revision > write.revision || item.value === write.value)
      continue;
    const { partition } = hashKey(Buffer.from(write.key), partitions);
    if (findings.some((finding) => explains(finding, partition, write, item))) continue;
    return `expected ${describeWrite(write)} in partition ${partition}, found ${item === undefined ? 'nothing' : `@${item.revision}`}`;
  }
  return null;
}

/** Keys are ordered by their UTF-8 bytes, unlike JavaScript's strings. */
function isWithin(key: string, startKey: string, endKey: string | undefined): boolean {
  const isBefore = (bound: string): boolean => Buffer.from(key).compare(Buffer.from(bound)) < 0;
  return !isBefore(startKey) && (endKey === undefined || isBefore(endKey));
}

function mayBeAbsent(write: KnownWrite, writes: KnownWrites): boolean {
  const { call } = write.operation;
  return call.kind !== 'put' || call.ttlMs !== undefined || writes.mayBeGone(write, Infinity);
}

function explains(
  finding: Finding,
  partition: number,
  { key, revision, operation }: KnownWrite,
  item?: ScanItem,
): boolean {
  const { severity, kind, partitions, startKey = '', endKey, beforeRevision } = finding;
  if (kind === 'torn-log') return true;
  if (severity === 'note' || !partitions.includes(partition)) return false;
  // A hole explains an absent key, but never an older version.
  if (kind === 'key-range')
    return item === undefined && isWithin(key, startKey as string, endKey as string | undefined);
  if (kind === 'log-gap') return revision <= (beforeRevision as number);
  return !kind.includes('transaction') || operation.within === 'transaction';
}
