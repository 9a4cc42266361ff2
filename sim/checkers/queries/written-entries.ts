import { assert } from '../../../src/base/assert.ts';
import { RowReader } from '../../../src/replication/groups/rows.ts';
import {
  hasEtcdFields,
  isTombstone,
  recordContentType,
  recordEtcdFields,
  recordExpiresAt,
  recordPayloadStart,
  type EtcdFields,
} from '../../../src/storage/lsm/record.ts';
import type { Entry } from '../../../src/replication/raft/entry.ts';
import { INDEXES, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import type { Lineage } from '../../cluster/splits/lineage.ts';
import { userKeyOfIndexRow } from '../split-children.ts';

/** One version of a key, in any namespace. */
export interface Row {
  readonly namespace: number;
  /** Its bytes as latin1, so that strings compare as keys do. */
  readonly key: string;
  readonly revision: number;
  /** Null for a tombstone. */
  readonly payload: string | null;
  readonly isJson: boolean;
  /** Infinity if it never expires. */
  readonly expiresAt: number;
  readonly etcd?: EtcdFields;
  /** The user's key, for a user's row and for an index row that is no tombstone. */
  readonly userKey?: Uint8Array;
}

export interface WrittenEntry {
  readonly term: number;
  readonly revision: number;
  readonly rows: readonly Row[];
}

interface Link extends WrittenEntry {
  readonly previousTerm: number;
}

/**
 * All entries that any log has had. A node drops old entries and versions, and a client does not
 * learn the outcome of each write. So only this record can tell what a key held at any revision.
 */
export class WrittenEntries {
  /** By group, index and term. */
  readonly #links = new Map<string, Link>();
  readonly #lineage: Lineage;

  constructor(lineage: Lineage) {
    this.#lineage = lineage;
  }

  /** Returns the rows of an entry that is new here. */
  add(group: number, { index, term, revision, kind, data }: Entry, previousTerm: number): readonly Row[] {
    const name = `${group} ${index} ${term}`;
    if (this.#links.get(name)?.revision === revision) return [];
    const rows = kind === 'normal' ? rowsOf(data, revision) : [];
    this.#links.set(name, { term, revision, previousTerm, rows });
    return rows;
  }

  copy(): WrittenEntries {
    const copy = new WrittenEntries(this.#lineage);
    for (const [name, link] of this.#links) copy.#links.set(name, link);
    return copy;
  }

  /** The log that ends with this entry, oldest first. The log of a child begins with the whole log of its parent. */
  upTo(group: number, lastIndex: number, lastTerm: number): WrittenEntry[] {
    const origin = this.#lineage.originOf(group);
    const inherited = origin === undefined ? [] : this.upTo(origin.parent, origin.index, origin.term);
    return [...inherited, ...this.ownUpTo(group, lastIndex, lastTerm)];
  }

  /** As `upTo`, without the entries of a parent. Logs that share an entry are equal up to it. */
  ownUpTo(group: number, lastIndex: number, lastTerm: number): WrittenEntry[] {
    const sealIndex = this.#lineage.originOf(group)?.index ?? 0;
    const entries: WrittenEntry[] = [];
    for (let index = lastIndex, term = lastTerm; index > sealIndex && term > 0; index--) {
      const link = this.#links.get(`${group} ${index} ${term}`);
      assert(link !== undefined, `entry ${index} of term ${term} of group ${group} was in no log`);
      entries.push(link);
      term = link.previousTerm;
    }
    return entries.reverse();
  }
}

function rowsOf(data: Uint8Array, entryRevision: number): Row[] {
  const bytes = Buffer.from(data.buffer, data.byteOffset, data.length);
  const reader = new RowReader().open(data, 0, data.length, entryRevision);
  const rows: Row[] = [];
  while (reader.next()) {
    const { namespace, revision, keyStart, recordStart, recordLength } = reader;
    const record = bytes.subarray(recordStart, recordStart + recordLength);
    rows.push(rowOf(namespace, bytes.subarray(keyStart, recordStart), revision, record));
  }
  return rows;
}

export function rowOf(namespace: number, key: Buffer, revision: number, record: Buffer): Row {
  const userKey = userKeyOf(namespace, key, record);
  return {
    namespace,
    key: key.toString('latin1'),
    revision,
    payload: isTombstone(record, 0) ? null : record.toString('utf8', recordPayloadStart(record, 0, record.length)),
    isJson: recordContentType(record, 0) === '',
    expiresAt: recordExpiresAt(record, 0) || Infinity,
    ...(hasEtcdFields(record, 0) && { etcd: recordEtcdFields(record, 0) }),
    ...(userKey && { userKey: Buffer.from(userKey) }),
  };
}

function userKeyOf(namespace: number, key: Buffer, record: Buffer): Uint8Array | null {
  if (namespace === USER_DATA) return key;
  const isIndexRow = namespace === INDEXES && key.readUInt32BE(0) !== 0 && !isTombstone(record, 0);
  return isIndexRow ? userKeyOfIndexRow(key, record) : null;
}
