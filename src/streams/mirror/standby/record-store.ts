// Reads and writes idempotency records on the leaders of their partitions: a source lists its records, and a standby
// stores and finds them as inherited records (record-rows.ts). In these lists of rows, a row's record is the payload
// alone, and its revision is the time at which the row expires.

import { compareBytes, copyBytes } from '../../../base/bytes.ts';
import { CairnError } from '../../../base/errors.ts';
import { immediateSuccessor } from '../../../base/key-ranges.ts';
import type { Revision } from '../../../base/times.ts';
import type { Outcome } from '../../../database/commands/command.ts';
import { keyName, systemKey } from '../../../database/commands/key.ts';
import { INHERITED_PREFIX } from '../../../database/writes/idempotency/row-placement.ts';
import { Step, type Evaluation } from '../../../database/writes/step.ts';
import { peerWire } from '../../../encoding/codec/peer-protocol.ts';
import { Backoff } from '../../../ports/backoff.ts';
import { Slice } from '../../../ports/slice.ts';
import { retry, RETRYABLE } from '../../../replication/cluster/leader-rpc.ts';
import { refusalIfDamaged } from '../../../replication/groups/damage-refusal.ts';
import type { Group } from '../../../replication/groups/group.ts';
import { ROW_OVERHEAD_BYTES } from '../../../replication/groups/rows.ts';
import type { Rpc } from '../../../replication/peers/rpc.ts';
import { isAbsentAt, recordExpiresAt, recordPayloadStart } from '../../../storage/lsm/record.ts';
import { LATEST, makeRowKey, RETRIES, SPACE_BYTES, spaceOf } from '../../../storage/lsm/row-key.ts';
import type { PartitionsOptions } from '../partitions.ts';
import { NO_ROWS, openRows, RowList, withRows } from '../row-list.ts';
import { inheritedRowOf, withoutAnswer, type RecordRow } from './record-rows.ts';

export interface ExpiringRow extends RecordRow {
  readonly expiresAt: Revision;
}

/** Selects the records with a revision in (`above`, `upTo`], from the key `from` on. The key is in base64. */
export interface RecordRange {
  readonly partition: number;
  readonly above: Revision;
  readonly upTo: Revision;
  readonly from: string;
}

export interface RecordPage {
  readonly rows: Uint8Array;
  /** The key at which the next page of a list begins, in base64. */
  readonly next?: string;
}

type Request = { readonly partition: number; readonly rows: Uint8Array } & (
  | ({ readonly kind: 'list' } & RecordRange)
  | { readonly kind: 'store'; readonly above: Revision }
  | { readonly kind: 'find' }
);

const MIRROR_RECORDS: Rpc<Request, RecordPage> = {
  number: peerWire.Rpc.MIRROR_RECORDS,
  request: withRows('a request about idempotency records'),
  response: withRows('a page of idempotency records'),
};

/** The partitions are copied in parallel, so they share the size of one large page. */
const PAGE_BYTES = 1 << 20;
const MAX_PAGE_VERSIONS = 50_000;
/** The engine reserves the worst case for each row of an entry, so entries stay small. */
const MAX_ENTRY_ROWS = 256;
/** An entry keeps this much room for what the writer adds. */
const SPARE_BYTES = 128;
const PAUSES_MS = [10, 200] as const;

export class RecordStore {
  readonly #options: PartitionsOptions;

  constructor(options: PartitionsOptions) {
    this.#options = options;
    options.serve(MIRROR_RECORDS, this.#handle);
  }

  list(range: RecordRange): Promise<RecordPage> {
    return this.#ask({ kind: 'list', ...range, rows: NO_ROWS });
  }

  /** The entries get revisions above `above`, so that a later standby finds each row in a range after its record's. */
  async store(partition: number, rows: readonly ExpiringRow[], above: Revision): Promise<void> {
    await this.#ask({ kind: 'store', partition, above, rows: listOf(rows) });
  }

  /** Resolves with the rows that exist. */
  async find(partition: number, keys: readonly Uint8Array[]): Promise<ExpiringRow[]> {
    const rows = listOf(keys.map((key) => ({ key, payload: NO_ROWS, expiresAt: 0 })));
    return rowsIn((await this.#ask({ kind: 'find', partition, rows })).rows);
  }

  async #ask(request: Request): Promise<RecordPage> {
    const { calls, clock, requestTimeoutMs } = this.#options;
    const deadlineMs = clock.monotonicMs() + requestTimeoutMs;
    const page = await retry(
      new Backoff(clock, requestTimeoutMs, ...PAUSES_MS),
      () => calls.ask(request.partition, MIRROR_RECORDS, request, this.#handle, deadlineMs),
      ({ code }) => RETRYABLE.has(code),
    );
    if (page instanceof CairnError) throw page;
    return page;
  }

  readonly #handle = async (request: Request): Promise<RecordPage> => {
    const { host } = this.#options;
    const group = host.groups[request.partition];
    if (group === undefined) throw new CairnError('protocol_error', `partition ${request.partition} does not exist`);
    const refusal = host.refusalFor(group);
    if (refusal !== null) throw refusal;
    if (request.kind === 'store') return this.#store(group, rowsIn(request.rows), request.above);
    await host.linearize(group);
    const reading = request.kind === 'list' ? this.#list(group, request) : this.#find(group, rowsIn(request.rows));
    return reading.catch((error: unknown) => Promise.reject(refusalIfDamaged([group], error)));
  };

  async #list({ replicaId }: Group, { partition, above, upTo, from }: RecordRange): Promise<RecordPage> {
    const { engine, clock, host } = this.#options;
    const origin = { partitionCount: host.groups.length, partition };
    const space = spaceOf(replicaId, RETRIES);
    // The rows before this prefix are reservations and counts, which do not tell whether a write took effect.
    const lower = makeRowKey(space, from === '' ? INHERITED_PREFIX : Buffer.from(from, 'base64'));
    const upper = makeRowKey(space + 1, NO_ROWS);
    const cursor = engine.cursor({ lower, upper, above });
    const slice = new Slice(clock);
    const page = new RowList();
    let previous: Uint8Array = NO_ROWS;
    try {
      while (!cursor.seek(lower, LATEST)) await cursor.load();
      for (let versions = 1; cursor.valid; versions++) {
        const { revision, value, valueStart, valueLength } = cursor;
        const rowKey = copyBytes(cursor.key, cursor.keyStart, cursor.keyLength);
        if (compareBytes(rowKey, upper) >= 0) break;
        const key = rowKey.subarray(SPACE_BYTES);
        const isNewest = compareBytes(key, previous) !== 0;
        if (isNewest && revision > above && revision <= upTo && !isAbsentAt(value, valueStart, upTo)) {
          const payload = value.subarray(recordPayloadStart(value, valueStart, valueLength), valueStart + valueLength);
          const row = inheritedRowOf(origin, { key, payload }, revision);
          page.add(row.key, recordExpiresAt(value, valueStart), row.payload);
        }
        if (page.length >= PAGE_BYTES / origin.partitionCount || versions === MAX_PAGE_VERSIONS) {
          return { rows: page.bytes, next: Buffer.from(immediateSuccessor(key)).toString('base64') };
        }
        previous = key;
        while (!cursor.next()) await cursor.load();
        if (slice.step()) await slice.turn();
      }
      return { rows: page.bytes };
    } finally {
      cursor.close();
    }
  }

  async #store({ partition }: Group, rows: readonly ExpiringRow[], above: Revision): Promise<RecordPage> {
    for (let next = 0; next < rows.length;) {
      const step = new StoreStep(rows.slice(next, next + MAX_ENTRY_ROWS), above);
      const outcome = await this.#options.writer.execute(partition, step);
      if (outcome instanceof CairnError) throw outcome;
      next += step.taken;
    }
    return { rows: NO_ROWS };
  }

  async #find({ replicaId }: Group, wanted: readonly RecordRow[]): Promise<RecordPage> {
    const { engine, host } = this.#options;
    const page = new RowList();
    for (const { key } of wanted) {
      const found = await engine.read(spaceOf(replicaId, RETRIES), key, systemKey(key).hash, LATEST);
      if (found === null || isAbsentAt(found.record, 0, host.now())) continue;
      const { record } = found;
      page.add(key, recordExpiresAt(record, 0), record.subarray(recordPayloadStart(record, 0, record.length)));
    }
    return { rows: page.bytes };
  }
}

/** Writes as many rows as fit into one log entry. */
class StoreStep extends Step {
  /** After the evaluation: the number of rows in the entry. */
  taken = 0;
  readonly #rows: readonly ExpiringRow[];
  readonly #above: Revision;

  constructor(rows: readonly ExpiringRow[], above: Revision) {
    super();
    this.#rows = rows;
    this.#above = above;
  }

  override get above(): Revision {
    return this.#above;
  }

  evaluate({ rows, limits, revision }: Evaluation): Outcome {
    // A cluster that was the source twice may list a record as its own and as inherited, but an entry has a key once.
    const written = new Set<string>();
    this.taken = 0;
    for (const { key, payload, expiresAt } of this.#rows) {
      const fits = rows.length + ROW_OVERHEAD_BYTES + key.length + payload.length + SPARE_BYTES <= limits.maxEntryBytes;
      if (!fits && rows.count > 0) break;
      const name = keyName(key);
      if (!written.has(name)) rows.put(RETRIES, systemKey(key), fits ? payload : withoutAnswer(payload), expiresAt, '');
      written.add(name);
      this.taken++;
    }
    return { revision };
  }
}

export function rowsIn(list: Uint8Array): ExpiringRow[] {
  const rows: ExpiringRow[] = [];
  for (const row = openRows(list); row.next();) {
    const { keyStart, recordStart, recordLength, revision: expiresAt } = row;
    const payload = list.subarray(recordStart, recordStart + recordLength);
    rows.push({ key: list.subarray(keyStart, recordStart), payload, expiresAt });
  }
  return rows;
}

function listOf(rows: readonly ExpiringRow[]): Uint8Array {
  const list = new RowList();
  for (const { key, expiresAt, payload } of rows) list.add(key, expiresAt, payload);
  return list.bytes;
}
