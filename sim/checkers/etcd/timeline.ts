// Clients do not learn the outcome of each write, and nobody requests the expiry of a lease. So the order of all
// changes comes from the committed log of the keyspace's partition. The checkers then show that the model makes the
// same changes.

import { isDeepStrictEqual } from 'node:util';
import { ATTACHMENTS, CLUSTER_DATA, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import { InvariantViolation } from '../invariant-violation.ts';
import { RowHistory } from '../queries/row-history.ts';
import type { Row } from '../queries/written-entries.ts';
import { show, type KeyEvent, type Receipt } from './calls.ts';
import { absentItem, DISABLED, type Effect, type State } from './model.ts';

export const KEY_PREFIX = '{etcd}';
export const LEASE_PREFIX = 'leases{etcd}';
export const STATE_KEY = 'state{etcd}';

export function isKeyspaceKey(userKey: string): boolean {
  return userKey.startsWith(KEY_PREFIX) || userKey.startsWith(LEASE_PREFIX) || userKey === STATE_KEY;
}

export interface CommittedEntry {
  readonly revision: number;
  readonly rows: readonly Row[];
  /** When its leader appended the entry. */
  readonly appendedMs: number;
}

/** An entry that has changed the enabled keyspace, or has enabled the keyspace. */
export interface Step extends Effect, Omit<CommittedEntry, 'rows'> {
  readonly before: State;
}

/** The state of the keyspace at every revision. */
export class Timeline {
  readonly steps: Step[] = [];
  /** The user keys of the keyspace, including the versions from before it was enabled. */
  readonly rows: RowHistory = new RowHistory();
  readonly lastRevision: number;
  /** All versions of the partition's internal rows, such as the quiet periods of watchers. */
  readonly internalRows: readonly Row[];
  /** The lease and the user key of each attachment, by the key of its row. */
  readonly #attachments = new Map<string, string>();

  /** Throws an InvariantViolation if an entry is malformed, whichever request has caused it. */
  constructor(log: readonly CommittedEntry[]) {
    for (const entry of log) this.#add(entry);
    this.internalRows = log.flatMap(({ rows }) => rows.filter(({ namespace }) => namespace === CLUSTER_DATA));
    this.lastRevision = log.at(-1)?.revision ?? 0;
  }

  at(revision: number): State {
    return this.steps.findLast((step) => step.revision <= revision)?.state ?? DISABLED;
  }

  /** All states from one revision to another. */
  between(first: number, last: number): Pick<Step, 'state' | 'revision'>[] {
    const later = this.steps.filter(({ revision }) => revision > first && revision <= last);
    return [{ state: this.at(first), revision: first }, ...later];
  }

  /** When a message was received, every node could still serve this revision and all later revisions. */
  retainedFrom({ ceiling, historyFloor }: Receipt): number {
    return Math.max(this.at(ceiling).compacted, historyFloor);
  }

  #add({ revision, rows, appendedMs }: CommittedEntry): void {
    const own = rows.filter(({ namespace, key }) => namespace === USER_DATA && isKeyspaceKey(key));
    const attachments = rows.filter(({ namespace }) => namespace === ATTACHMENTS);
    if (own.length + attachments.length === 0) return;
    const before = this.at(Infinity);
    if (before !== DISABLED || own.some(({ etcd }) => etcd !== undefined)) {
      const leftovers = before === DISABLED ? this.rows.liveUnder('', revision) : [];
      const stray = leftovers[0] ?? own.find((row) => !isWellFormed(row, revision));
      if (stray !== undefined) {
        throw new InvariantViolation('etcd-changes-are-entries', `the keyspace @${revision} has ${show(stray)}`);
      }
      this.steps.push({ revision, appendedMs, before, ...effectOf(own, before) });
    }
    for (const row of own) this.rows.add(row);
    this.#checkAttachments(attachments, revision);
  }

  #checkAttachments(changed: readonly Row[], revision: number): void {
    for (const { key, payload } of changed) {
      if (payload === null) this.#attachments.delete(key);
      else this.#attachments.set(key, `${Buffer.from(key, 'latin1').readBigUInt64BE()} ${payload}`);
    }
    const leased = [...this.at(revision).items.values()].filter(({ lease }) => lease !== 0n);
    const expected = leased.map(({ key, lease }) => `${lease} ${KEY_PREFIX}${key}`).sort();
    const found = [...this.#attachments.values()].sort();
    if (isDeepStrictEqual(found, expected)) return;
    const problem = `expected the attachments [${expected.join()}] @${revision}, found [${found.join()}]`;
    throw new InvariantViolation('keys-end-with-their-lease', problem);
  }
}

/** A tombstone at the position 0 is stored without etcd's fields. */
function isWellFormed({ etcd, payload, revision, expiresAt }: Row, entryRevision: number): boolean {
  return (etcd !== undefined || payload === null) && revision === entryRevision && expiresAt === Infinity;
}

function effectOf(rows: readonly Row[], before: State): Effect {
  const state = { compacted: before.compacted, items: new Map(before.items), leases: new Map(before.leases) };
  const events: KeyEvent[] = [];
  for (const row of rows.toSorted(inEventOrder)) {
    if (row.key === STATE_KEY) state.compacted = memberOf(row, 'compactRevision');
    else if (row.key.startsWith(KEY_PREFIX)) events.push(eventOf(row, before));
    else if (row.payload === null) state.leases.delete(leaseOf(row));
    else state.leases.set(leaseOf(row), memberOf(row, 'ttl'));
  }
  for (const { kind, item } of events) {
    if (kind === 'put') state.items.set(item.key, item);
    else state.items.delete(item.key);
  }
  return { state, events };
}

function inEventOrder(a: Row, b: Row): number {
  return (a.etcd?.position ?? 0) - (b.etcd?.position ?? 0) || (a.key < b.key ? -1 : 1);
}

function eventOf({ key: userKey, payload: value, revision: mod, etcd }: Row, before: State): KeyEvent {
  const key = userKey.slice(KEY_PREFIX.length);
  const previous = before.items.get(key) ?? null;
  if (value === null) return { kind: 'delete', item: absentItem(key, mod), previous };
  const { createRevision: create, version, lease } = etcd!;
  return { kind: 'put', item: { key, value, create, mod, version, lease }, previous };
}

function leaseOf({ key }: Row): bigint {
  return BigInt(`0x${key.slice(LEASE_PREFIX.length)}`);
}

function memberOf({ payload }: Row, name: string): number {
  return (JSON.parse(payload!) as Record<string, number>)[name]!;
}
