// The logs of two partitions may end at different steps of a two-phase commit (database/transactions/README.md). A
// salvage finishes each transaction as the next leaders would: it applies the intents that have a commit record, and
// drops the others. It reports a transaction if a partition lacks its part, or may lack the commit record.
import type { Revision } from '../../base/times.ts';
import { expiryClockOf, expiryOf } from '../../database/commands/content.ts';
import type { Change } from '../../database/commands/txn-view.ts';
import {
  attemptOfRecord,
  decodeCommitRecord,
  decodeIntent,
  kindOfRecord,
} from '../../database/transactions/records.ts';
import { META_GROUP } from '../../replication/groups/group-ids.ts';
import { isTombstone, recordHeaderBytes, TOMBSTONE_RECORD, writeRecordHeader } from '../../storage/lsm/record.ts';
import { TRANSACTIONS, USER_DATA } from '../../storage/lsm/row-key.ts';
import { finding, keyMember, shownKey, type Finding } from './findings.ts';
import type { GroupLog } from './group-log.ts';
import { GroupRows } from './group-rows.ts';
import { rowsOfEntry } from './replica.ts';
import { valueOf, type Row } from './rows.ts';

/** What the directories show of one attempt. Its maps have group ids as keys. */
interface Trace {
  readonly id: string;
  readonly primary: number;
  commitRecord: Row | null;
  /** The revision of the transaction, or 0 if nothing shows a commit. */
  revision: Revision;
  readonly intents: Map<number, Row>;
  readonly openIntents: Map<number, Row>;
  /** The participants that have written their rows. */
  readonly resolved: Set<number>;
  /** The keys that the transaction is known to have written. */
  readonly keys: Uint8Array[];
}

export class SalvagedTransactions {
  readonly findings: Finding[] = [];
  /** The rows of committed intents, by group id. */
  readonly rows: Map<number, Row[]> = new Map();
  readonly #logs: ReadonlyMap<number, GroupLog>;
  readonly #partitionCount: number;
  readonly #traces = new Map<string, Trace>();
  /** The groups that have lost entries or transaction records before their last entry. */
  readonly #damaged = new Set<number>();

  constructor(logs: ReadonlyMap<number, GroupLog>, partitionCount: number) {
    this.#logs = logs;
    this.#partitionCount = partitionCount;
    for (const log of logs.values()) {
      if (log.groupId === META_GROUP) continue;
      this.rows.set(log.groupId, []);
      this.#readEntries(log);
      this.#readOpenRecords(log);
    }
    for (const trace of this.#traces.values()) {
      if (trace.commitRecord === null) this.#dropIntents(trace);
      else this.#commit(trace, trace.commitRecord);
    }
  }

  #readEntries({ groupId, entries }: GroupLog): void {
    for (const entry of entries) {
      let written: Row[] = [];
      for (const row of rowsOfEntry(entry)) {
        if (row.namespace === USER_DATA) written.push(row);
        if (row.namespace !== TRANSACTIONS) continue;
        const trace = this.#note(groupId, row);
        if (trace.commitRecord === row) trace.keys.push(...written.map(({ key }) => key));
        if (groupId === trace.primary) continue;
        // A resolve writes rows at the transaction's revision, and then deletes its intent.
        for (const { key, revision } of written.filter((each) => each.revision !== entry.revision)) {
          trace.revision = revision;
          trace.resolved.add(groupId);
          trace.keys.push(key);
        }
        written = [];
      }
    }
  }

  #readOpenRecords(log: GroupLog): void {
    const records = new GroupRows(log, TRANSACTIONS);
    for (const row of records.rows()) {
      if (row.mayBeOutdated === true || isTombstone(row.record, 0)) continue;
      const trace = this.#note(log.groupId, row);
      if (kindOfRecord(row.key, 0) === 'intent') trace.openIntents.set(log.groupId, row);
    }
    if (records.lostRanges.length > 0 || log.gaps.length > 0) this.#damaged.add(log.groupId);
    if (records.lostRanges.length === 0) return;
    const text = 'records of open transactions are unreadable, so these transactions may be incomplete';
    this.findings.push(finding('transaction-records', [log.groupId], text));
  }

  #note(groupId: number, row: Row): Trace {
    const { primary, term, number } = attemptOfRecord(row.key, 0, row.key.length);
    const id = `${primary}.${term}.${number}`;
    const trace = this.#traces.getOrInsertComputed(id, () => newTrace(id, groupOfPartition(primary)));
    if (isTombstone(row.record, 0)) return trace;
    if (kindOfRecord(row.key, 0) === 'intent') trace.intents.set(groupId, row);
    else [trace.commitRecord, trace.revision] = [row, row.revision];
    return trace;
  }

  #commit(trace: Trace, commitRecord: Row): void {
    const { succeeded, partitions } = decodeCommitRecord(valueOf(commitRecord));
    const lacking: number[] = [];
    for (const groupId of partitions.map(groupOfPartition)) {
      const row = trace.intents.get(groupId);
      const intent = row && decodeIntent(valueOf(row), this.#partitionCount);
      const changes = succeeded ? intent?.success : intent?.failure;
      if (trace.resolved.has(groupId) || changes?.length === 0) continue;
      // An intent above the commit comes from a late request, after the first intent was resolved.
      if ((trace.openIntents.get(groupId)?.revision ?? Infinity) < trace.revision) {
        this.rows.get(groupId)!.push(...changes!.map((change) => rowOf(change, trace.revision)));
        trace.keys.push(...changes!.map(({ key }) => key.bytes));
        continue;
      }
      // The commit record may be an entry of a deposed leader, whose attempt the participant has aborted.
      const isAborted =
        row !== undefined && row.revision < trace.revision && !this.#hasCommitted(trace.primary, trace.revision);
      if (isAborted || !this.#hasCommitted(groupId, trace.revision)) lacking.push(groupId);
    }
    this.#reportPartial(trace, lacking);
  }

  #dropIntents(trace: Trace): void {
    const { id, primary, revision, openIntents } = trace;
    if (revision > 0) {
      const unresolved = [...openIntents]
        .filter(([, intent]) => intent.revision < revision)
        .map(([groupId]) => groupId);
      return this.#reportPartial(trace, this.#hasCommitted(primary, revision) ? unresolved : [primary, ...unresolved]);
    }
    const groupIds = [primary, ...openIntents.keys()].sort((a, b) => a - b);
    const isComplete = (groupId: number): boolean =>
      !this.#damaged.has(groupId) && this.#logs.get(groupId)?.meetsEveryQuorum === true;
    if (openIntents.size === 0 || groupIds.every(isComplete)) return;
    const keys = [...openIntents.values()].flatMap((row) => decodeIntent(valueOf(row), this.#partitionCount).keys);
    const text = `the outcome of transaction ${id} is unknown, so it is not applied to ${keys.map(shownKey).join(', ')}`;
    this.findings.push(finding('open-transaction', groupIds, text, { keys: keys.map((key) => keyMember('key', key)) }));
  }

  /** Whether the group has the committed entries up to this revision. */
  #hasCommitted(groupId: number, revision: Revision): boolean {
    const log = this.#logs.get(groupId);
    if (log === undefined || log.committed.revision < revision) return false;
    return log.gaps.every((gap) => revision <= gap.afterRevision || revision >= gap.beforeRevision);
  }

  #reportPartial({ id, revision, keys }: Trace, lacking: readonly number[]): void {
    // A partition without a replica lacks its part of every transaction, and is reported once.
    const groupIds = lacking.filter((groupId) => this.#logs.has(groupId)).sort((a, b) => a - b);
    if (groupIds.length === 0) return;
    const saved = keys.length === 0 ? '' : `, but its changes to ${keys.map(shownKey).join(', ')} are saved`;
    const text = `transaction ${id} at revision ${revision} is missing here${saved}`;
    this.findings.push(
      finding('partial-transaction', groupIds, text, { revision, keys: keys.map((key) => keyMember('key', key)) }),
    );
  }
}

function newTrace(id: string, primary: number): Trace {
  return {
    id,
    primary,
    commitRecord: null,
    revision: 0,
    intents: new Map(),
    openIntents: new Map(),
    resolved: new Set(),
    keys: [],
  };
}

function groupOfPartition(partition: number): number {
  return partition + 1;
}

function rowOf({ key, content }: Change, revision: Revision): Row {
  if (content === null) return { key: key.bytes, revision, record: TOMBSTONE_RECORD };
  const expiresAt = expiryOf(content, revision, expiryClockOf());
  const record = new Uint8Array(recordHeaderBytes(expiresAt > 0, content.contentType.length) + content.value.length);
  record.set(content.value, writeRecordHeader(record, 0, expiresAt, content.contentType));
  return { key: key.bytes, revision, record };
}
