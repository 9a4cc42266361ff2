import { compareBytes } from '../../../base/bytes.ts';
import { CairnError } from '../../../base/errors.ts';
import { SmallMap } from '../../../base/small-map.ts';
import type { Revision } from '../../../base/times.ts';
import {
  COMPARE_RESULT,
  COMPARE_TARGET,
  SORT_ORDER,
  SORT_TARGET,
  type Compare,
  type DeleteRangeRequest,
  type DeleteRangeResponse,
  type KeySpan,
  type KeyValue,
  type PutRequest,
  type PutResponse,
  type RangeRequest,
  type RangeResponse,
  type RequestOp,
  type ResponseHeader,
  type ResponseOp,
  type TxnRequest,
  type TxnResponse,
} from '../../../encoding/codec/etcd-messages.ts';
import { NO_ETCD_FIELDS } from '../../../storage/lsm/record.ts';
import { LATEST, USER_DATA } from '../../../storage/lsm/row-key.ts';
import { BY_KEY_BYTES, systemKey, type Key } from '../key.ts';
import { NOT_HERE, type State, type Version, type WantedRange } from '../state.ts';
import { MAX_RANGE_BYTES, MAX_RANGE_ROWS } from '../write-limits.ts';
import { fieldsOfPut, type EtcdChange } from './change.ts';
import { etcdError } from './errors.ts';
import {
  compactRevisionOf,
  copyKeyValue,
  etcdKeyOf,
  isOneKey,
  keyValueOf,
  leaseKeyOf,
  MAX_ETCD_KEY_BYTES,
  NO_LEASE,
  NO_VALUE,
  STATE_KEY,
  userKeyOf,
  userRangeOf,
  valueToStore,
} from './layout.ts';
import { isQueueRead, keyValueBytes, needsValues, Selection } from './selection.ts';
import { spanHas } from './validate.ts';

/** The response must fit into one frame between nodes. */
export const MAX_TXN_RESPONSE_BYTES = 16 << 20;

const MAX_MISSED_VALUES = 16;

type WithValues = WantedRange['withValues'];

interface FoundKey extends KeyValue {
  /** The size of a value that the scan has not copied. */
  readonly omittedBytes?: number;
}

const ABSENT: KeyValue = { key: NO_VALUE, createRevision: 0, modRevision: 0, version: 0, value: NO_VALUE, lease: 0n };

/**
 * One evaluation of a Txn. Each operation sees the changes of the earlier operations. All comparisons, nested ones
 * included, see the state before the Txn.
 */
export class TxnRun {
  readonly changes: EtcdChange[] = [];
  /**
   * False if the run has missed rows that are on disk. The run treats those rows as absent and continues, so that one
   * fetch reads many rows. Its response, changes and errors are then meaningless.
   */
  isComplete = true;
  /** The first revision that a Range could not read. It rejects the Txn, but etcd reports the error of any Put first. */
  revisionProblem: CairnError | null = null;
  readonly #state: State;
  readonly #revision: Revision;
  /** What the sender has memory for (database/etcd/write-responses.ts). */
  readonly #maxResponseBytes: number;
  readonly #ignoresCompaction: boolean;
  /** What the puts have stored, by etcd key. */
  readonly #written = new SmallMap<Uint8Array, KeyValue>(BY_KEY_BYTES);
  readonly #deleted: KeySpan[] = [];
  #position = 0;
  #rangeRows = 0;
  #foundValues = 0;
  #missedValues = 0;
  #responseBytes = 0;

  constructor(state: State, revision: Revision, maxResponseBytes: number, ignoresCompaction: boolean) {
    this.#state = state;
    this.#revision = revision;
    this.#maxResponseBytes = maxResponseBytes;
    this.#ignoresCompaction = ignoresCompaction;
  }

  /** Throws the error that rejects the whole Txn. */
  txn({ compare, success, failure }: TxnRequest): TxnResponse {
    let succeeded = true;
    for (const each of compare) if (!this.#holds(each)) succeeded = false;
    const branch = succeeded ? success : failure;
    const responses = this.isComplete ? branch.map((operation) => this.#operation(operation)) : [];
    return { header: this.#header(), succeeded, responses };
  }

  #header(): ResponseHeader {
    return { revision: this.changes.length > 0 ? this.#revision : this.#state.logRevision() };
  }

  #operation({ requestRange, requestPut, requestDeleteRange, requestTxn }: RequestOp): ResponseOp {
    if (requestRange) return { responseRange: this.#range(requestRange) };
    if (requestPut) return { responsePut: this.#put(requestPut) };
    if (requestDeleteRange) return { responseDeleteRange: this.#deleteRange(requestDeleteRange) };
    return { responseTxn: this.txn(requestTxn!) };
  }

  #holds(compare: Compare): boolean {
    const comparesValues = compare.target === COMPARE_TARGET.value;
    const found = this.#stored(compare, comparesValues);
    return found.length === 0 ? !comparesValues && holds(compare, ABSENT) : found.every((each) => holds(compare, each));
  }

  #range(request: RangeRequest): RangeResponse {
    const selection = new Selection<FoundKey>(request);
    const values = valuesToScan(request);
    const queued = isQueueRead(request) && this.#deleted.length === 0 ? this.#queued(request, values) : null;
    const found =
      queued?.found ?? (request.revision === 0 ? this.#current(request, values) : this.#past(request, values));
    for (const each of found) selection.add(each);
    const kvs = selection.takeSorted().map((each) => this.#selected(each, request));
    return { header: this.#header(), kvs, more: selection.more, count: queued?.count ?? selection.count };
  }

  /** With an index, it finds only the few keys that the Range can select, and the count of all keys. */
  #queued(request: RangeRequest, withValues: WithValues): { found: readonly FoundKey[]; count?: number } {
    const queue = this.#state.readQueue(userRangeOf(request));
    if (queue === null) return { found: this.#withChanges(request, this.#scanned(request, withValues, LATEST, true)) };
    const end = request.sortOrder === SORT_ORDER.descend ? 'newest' : 'oldest';
    const keys = queue.keysAtEnd(end, request.limit + 1, request.maxCreateRevision || LATEST);
    const stored = keys
      .sort(compareBytes)
      .flatMap((key) => this.#stored({ key: etcdKeyOf(key), rangeEnd: NO_VALUE }, withValues));
    const created = this.#written.values.filter(({ key, version }) => version === 1 && spanHas(request, key));
    return { found: this.#withChanges(request, stored), count: queue.length + created.length };
  }

  /** Reads the value if the scan has omitted the value. The limit of the response also bounds these reads. */
  #selected(found: FoundKey, { keysOnly, revision }: RangeRequest): KeyValue {
    const { key, omittedBytes = 0 } = found;
    if (keysOnly) return this.#revealed({ ...found, value: NO_VALUE });
    if (omittedBytes === 0) return this.#revealed(found);
    this.#respondWith(keyValueBytes(found) + omittedBytes);
    const latest = revision === 0 ? this.#known(this.#state.read(systemKey(userKeyOf(key)))) : null;
    const [past] = revision === 0 ? [] : this.#scanned({ key, rangeEnd: NO_VALUE }, true, revision);
    return copyKeyValue(latest === null ? (past ?? found) : keyValueOf(key, latest), true);
  }

  /** No earlier operation has changed the key, because validation rejects such a Txn. */
  #put(request: PutRequest): PutResponse {
    const key = systemKey(userKeyOf(request.key));
    const stored = this.#read(key, request.prevKv);
    const previous = stored === null ? null : keyValueOf(request.key, stored);
    if (previous === null && (request.ignoreValue || request.ignoreLease)) this.#reject(etcdError('key_not_found'));
    if (request.lease !== NO_LEASE && this.#known(this.#state.read(leaseKeyOf(request.lease))) === null) {
      this.#reject(etcdError('lease_not_found'));
    }
    const { value } = request.ignoreValue ? (previous ?? ABSENT) : request;
    const { lease } = request.ignoreLease ? (previous ?? ABSENT) : request;
    const fields = fieldsOfPut(previous, this.#revision, lease, this.#position++);
    const { createRevision, version } = fields;
    const written = { key: request.key, createRevision, modRevision: this.#revision, version, value, lease };
    this.#written.set(request.key, written);
    this.changes.push({ key, value: valueToStore(value), fields, previousLease: previous?.lease ?? NO_LEASE });
    return { header: this.#header(), prevKv: request.prevKv && previous !== null ? this.#revealed(previous) : null };
  }

  #deleteRange(request: DeleteRangeRequest): DeleteRangeResponse {
    const found = this.#current(request, request.prevKv);
    const fields = { ...NO_ETCD_FIELDS, position: this.#position++ };
    for (const { key, lease } of found) {
      this.changes.push({ key: systemKey(userKeyOf(key)), value: null, fields, previousLease: lease });
    }
    this.#deleted.push(request);
    const prevKvs = request.prevKv ? found.map((each) => this.#revealed(each)) : [];
    return { header: this.#header(), deleted: found.length, prevKvs };
  }

  /** The keys of a span after the operations so far, in order. */
  #current(span: KeySpan, withValues: WithValues): readonly FoundKey[] {
    return this.#withChanges(span, this.#stored(span, withValues));
  }

  #withChanges(span: KeySpan, stored: readonly FoundKey[]): readonly FoundKey[] {
    if (this.changes.length === 0) return stored;
    const unchanged = stored.filter(
      ({ key }) => !this.#written.has(key) && !this.#deleted.some((deletion) => spanHas(deletion, key)),
    );
    const written = this.#written.values.filter(({ key }) => spanHas(span, key));
    return unchanged.concat(written).sort((a, b) => compareBytes(a.key, b.key));
  }

  /** The keys of a Range at its revision. As in etcd, a negative revision inside a Txn counts as compacted. */
  #past(request: RangeRequest, withValues: WithValues): readonly FoundKey[] {
    const { revision } = request;
    const state = this.#known(this.#state.read(STATE_KEY));
    if (state === null || this.revisionProblem !== null) return [];
    const minRevision = this.#ignoresCompaction ? 1 : compactRevisionOf(state);
    if (revision > this.#state.logRevision()) this.revisionProblem = etcdError('future_revision');
    else if (revision < minRevision) this.revisionProblem = etcdError('compacted');
    return this.revisionProblem === null ? this.#scanned(request, withValues, revision) : [];
  }

  /** The keys of a span before the Txn, in order. They are views that last for this evaluation. */
  #stored(span: KeySpan, withValues: WithValues): readonly FoundKey[] {
    if (isOneKey(span)) {
      if (span.key.length > MAX_ETCD_KEY_BYTES) return [];
      const stored = this.#read(systemKey(userKeyOf(span.key)), withValues !== false);
      return stored === null ? [] : [keyValueOf(span.key, stored)];
    }
    return this.#scanned(span, withValues, LATEST);
  }

  #scanned(span: KeySpan, withValues: WithValues, at: Revision, isQueue = false): readonly FoundKey[] {
    const range = this.#state.readRange({ namespace: USER_DATA, ...userRangeOf(span), withValues, at, isQueue });
    if (range === 'needs-fetch') {
      this.isComplete = false;
      return [];
    }
    if (range.isHistoryGone === true) this.revisionProblem = etcdError('compacted');
    this.#rangeRows += range.rows.length;
    if (!range.isWhole || this.#rangeRows > MAX_RANGE_ROWS) throw rangesTooLarge();
    return range.rows.map((row): FoundKey => {
      const found = keyValueOf(etcdKeyOf(row.key), row);
      return withValues === 'first' ? Object.assign(found, { omittedBytes: row.omittedBytes }) : found;
    });
  }

  /**
   * The size of a value is unknown until the value is fetched. So the fetches begin with one value and grow, and a Txn
   * whose response is too large fails before it has fetched much more.
   */
  #read(key: Key, withValue: boolean): Version | null {
    if (withValue && this.#missedValues > Math.min(this.#foundValues, MAX_MISSED_VALUES)) return null;
    const version = this.#state.read(key);
    if (withValue && version === NOT_HERE) this.#missedValues++;
    else if (withValue) this.#foundValues++;
    return this.#known(version);
  }

  #known<T>(version: T): T | null {
    if (version !== NOT_HERE) return version;
    this.isComplete = false;
    return null;
  }

  #reject(error: CairnError): void {
    if (this.isComplete) throw error;
  }

  #revealed(found: KeyValue): KeyValue {
    this.#respondWith(keyValueBytes(found));
    return copyKeyValue(found, true);
  }

  #respondWith(bytes: number): void {
    const responseBytes = (this.#responseBytes += bytes);
    if (responseBytes > MAX_TXN_RESPONSE_BYTES) {
      const expected = `a Txn or DeleteRange may return at most ${MAX_TXN_RESPONSE_BYTES} bytes`;
      throw new CairnError('too_large', `${expected}; use smaller ranges`);
    }
    if (responseBytes <= this.#maxResponseBytes) return;
    throw new CairnError(
      'too_large',
      "the transaction's response would exceed the request's size limit (max_response_bytes)",
      { extra: { responseBytes } },
    );
  }
}

/** A limit or a filter may select few of the keys, so only a sort by value needs all values. */
function valuesToScan(request: RangeRequest): WithValues {
  if (!needsValues(request)) return false;
  const { limit, minModRevision, maxModRevision, minCreateRevision, maxCreateRevision, sortTarget } = request;
  const selectsAll = Math.max(limit, minModRevision, maxModRevision, minCreateRevision, maxCreateRevision) <= 0;
  return selectsAll || sortTarget === SORT_TARGET.value ? true : 'first';
}

function rangesTooLarge(): CairnError {
  const expected = `a Txn or DeleteRange may cover at most ${MAX_RANGE_ROWS} keys with ${MAX_RANGE_BYTES} bytes`;
  return new CairnError('too_large', `${expected}; use smaller ranges`);
}

function holds(compare: Compare, found: KeyValue): boolean {
  const order = orderOf(found, compare);
  if (compare.result === COMPARE_RESULT.equal) return order === 0;
  if (compare.result === COMPARE_RESULT.notEqual) return order !== 0;
  return compare.result === COMPARE_RESULT.greater ? order > 0 : order < 0;
}

function orderOf(found: KeyValue, compare: Compare): number {
  switch (compare.target) {
    case COMPARE_TARGET.version:
      return found.version - compare.version;
    case COMPARE_TARGET.create:
      return found.createRevision - compare.createRevision;
    case COMPARE_TARGET.mod:
      return found.modRevision - compare.modRevision;
    case COMPARE_TARGET.value:
      return compareBytes(found.value, compare.value);
    default:
      return Number(BigInt.asIntN(64, found.lease) - BigInt.asIntN(64, compare.lease));
  }
}
