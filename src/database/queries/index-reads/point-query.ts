// Many queries by an index look for one value, such as the user with an email address. Estimates, the choice of
// replicas and resumable positions would cost such a query more than its reads do. So a point query
// (planner/point-plan.ts) is first tried directly on the local replicas.
//
// The attempt gives up at anything unusual: a missing replica, an intent, an irregular row, many rows, or an error.
// The query is then planned and read like any other, at the same timestamp (rule point-queries-change-no-answer).

import { copyBytes, startsWith } from '../../../base/bytes.ts';
import { errorOrThrow } from '../../../base/errors.ts';
import { xxHash32 } from '../../../base/hash.ts';
import { partitionOf } from '../../../base/placement.ts';
import type { Revision } from '../../../base/times.ts';
import { DiskError } from '../../../ports/disk.ts';
import type { Group } from '../../../replication/groups/group.ts';
import { BLOCKED, FOUND, type Engine } from '../../../storage/engine/engine.ts';
import type { Lookup } from '../../../storage/engine/lookup.ts';
import { isAbsentAt } from '../../../storage/lsm/record.ts';
import { INDEXES, spaceOf, USER_DATA } from '../../../storage/lsm/row-key.ts';
import type { Indexes } from '../../indexes/indexes.ts';
import { mustBeKept } from '../../../storage/engine/history-gone.ts';
import type { ReplicaTimestamp } from '../../reads/replica-reads/replica-reads.ts';
import { CursorItem } from '../../reads/record-view.ts';
import type { IntentGate } from '../../transactions/intent-gate.ts';
import { PageCollector } from '../collector.ts';
import type { RunningQuery } from '../page-read.ts';
import { withKey } from '../planner/access-path.ts';
import { behind } from '../planner/allowed-keys.ts';
import { FEW_ROWS } from '../planner/costs.ts';
import type { PointPlan } from '../planner/point-plan.ts';
import { RankView } from '../rank.ts';

/** The attempt waits for one disk read at a time. A planned read is faster beyond this, because it reads ahead. */
const MAX_WAITS = 4;
const NO_FIELDS = new Uint8Array(0);

export interface PointQueryOptions {
  readonly engine: Engine;
  readonly host: { readonly groups: readonly Group[] };
  readonly indexes: Pick<Indexes, 'known' | 'isWhole'>;
  readonly gate: Pick<IntentGate, 'pass' | 'isClear'>;
}

/** The user's key in an index row, and the revision of the row. */
interface FoundRow {
  readonly key: Uint8Array;
  readonly revision: Revision;
}

export class PointQuery {
  /** True if the attempt gave up at an irregular row, or at more than FEW_ROWS regular rows. */
  hasTooManyRows = false;
  readonly #options: PointQueryOptions;
  readonly #plan: PointPlan;
  readonly #reader: RunningQuery;
  readonly #timestamp: ReplicaTimestamp;
  readonly #groups: readonly Group[];
  readonly #spaces: readonly number[];
  #waits = 0;

  constructor(
    options: PointQueryOptions,
    plan: PointPlan,
    reader: RunningQuery,
    timestamp: ReplicaTimestamp,
    partitions: readonly number[],
  ) {
    const { groups } = options.host;
    this.#options = options;
    this.#plan = plan;
    this.#reader = reader;
    this.#timestamp = timestamp;
    this.#groups = partitions.length === groups.length ? groups : partitions.map((partition) => groups[partition]!);
    this.#spaces = this.#groups.map(({ replicaId }) => spaceOf(replicaId, INDEXES));
  }

  get indexName(): string {
    return this.#plan.index.name;
  }

  /** Resolves with the complete page, or with null if the query needs the planner. */
  async read(): Promise<PageCollector | null> {
    const { gate, indexes } = this.#options;
    const { index, range, head } = this.#plan;
    const { revision } = this.#timestamp;
    try {
      if (!this.#hasReplicas()) return null;
      if (!gate.isClear(this.#groups, revision, (key) => startsWith(key, range.startKey))) return null;
      const isWhole = indexes.isWhole(this.#groups, index.id, revision);
      if (isWhole !== true && !(await isWhole)) return null;
      if ((await this.#rowsUnder(index.irregularStart, 0)) === null) return null;
      const rows = await this.#rowsUnder(head, FEW_ROWS);
      const page = rows === null ? null : await this.#collect(rows);
      // A replica that was dropped during a wait shows no rows. Replica ids are never reused, so one check suffices.
      return this.#hasReplicas() ? page : null;
    } catch (error) {
      // The planned read reports the error, or reads another replica.
      if (!(error instanceof DiskError)) errorOrThrow(error);
      return null;
    }
  }

  /** Whether the replicas are still the same, and have applied all that the timestamp shows. Throws `history_gone`. */
  #hasReplicas(): boolean {
    const { indexes, revision } = this.#timestamp;
    mustBeKept(this.#options.engine, revision);
    return this.#groups.every(
      ({ partition, appliedIndex, replicaId }, i) =>
        appliedIndex >= indexes.get(partition)! && spaceOf(replicaId, INDEXES) === this.#spaces[i],
    );
  }

  /** The rows that consist of `head` and a key with the query's prefix. Null if the attempt gives up. */
  async #rowsUnder(head: Uint8Array, maxRows: number): Promise<FoundRow[] | null> {
    const startKey = withKey(head, this.#plan.range.startKey);
    const at = this.#timestamp.revision;
    const range = { spaces: this.#spaces, startKey, endKey: behind(startKey), at, indexPrefix: head };
    const cursor = this.#options.engine.scan(range);
    const rows: FoundRow[] = [];
    try {
      for (;;) {
        while (!(rows.length === 0 ? cursor.seekToFirst() : cursor.next())) {
          if (++this.#waits > MAX_WAITS) return null;
          await cursor.load();
          await this.#resume();
        }
        if (!cursor.valid) return rows;
        this.hasTooManyRows = rows.length === maxRows;
        if (this.hasTooManyRows) return null;
        const key = copyBytes(cursor.key, cursor.keyStart + head.length, cursor.keyLength - head.length);
        rows.push({ key, revision: cursor.revision });
      }
    } finally {
      cursor.close();
    }
  }

  /** Looks up the values of the rows, until the page is full. Null if the attempt gives up. */
  async #collect(rows: readonly FoundRow[]): Promise<PageCollector | null> {
    const { engine, host } = this.#options;
    const { revision } = this.#timestamp;
    const page = new PageCollector(this.#plan.request, [], null, null);
    for (const row of rows) {
      if (page.bound !== null) break;
      if (this.#reader.slice.isOver) await this.#resume();
      const { key } = row;
      const hash = xxHash32(key, 0, key.length);
      const { replicaId } = host.groups[partitionOf(key, 0, key.length, hash, host.groups.length)]!;
      const space = spaceOf(replicaId, USER_DATA);
      const result = engine.lookup(space, key, 0, key.length, hash, revision);
      if (result === FOUND) this.#offer(page, row, engine.hit);
      if (result !== BLOCKED) continue;
      if (++this.#waits > MAX_WAITS) return null;
      const found = await engine.read(space, key, hash, revision);
      await this.#resume();
      if (found === null) continue;
      this.#offer(page, row, { bytes: found.record, start: 0, length: found.record.length, revision: found.revision });
    }
    return page;
  }

  /** Waits for the next time slice if this slice is over. Throws if the query has ended meanwhile. */
  async #resume(): Promise<void> {
    const { slice } = this.#reader;
    if (slice.step()) await slice.turn();
    this.#reader.check();
  }

  #offer(
    page: PageCollector,
    row: FoundRow,
    { bytes, start, length, revision }: Pick<Lookup, 'bytes' | 'start' | 'length' | 'revision'>,
  ): void {
    if (isAbsentAt(bytes, start, this.#timestamp.revision)) return;
    const item = new CursorItem();
    item.set(bytes, start, length, revision, this.#options.engine.clockSteps);
    item.key = row.key;
    item.keyLength = row.key.length;
    if (item.contentType !== '') return;
    // Only a row that is not older than the value was certainly written for it (rule rows-with-their-value).
    if (this.#plan.rowsProve && row.revision >= revision)
      page.offerMatch(item, RankView.of({ fields: NO_FIELDS, key: row.key }));
    else page.offer(item);
  }
}
