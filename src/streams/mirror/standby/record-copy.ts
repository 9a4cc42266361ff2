// Copies the source's idempotency records to a standby before a planned promotion (rule retries-cross-a-switch).
// Replicating them with each write would double the rows that a standby receives, although few are ever read.
//
// A pass copies the records between the previous pass and the watermark. So the standby has the write of each copied
// record, even if the promotion is abandoned or forced later. The long passes run while the source still accepts
// writes, and the last pass runs after the fence.

import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import type { Revision } from '../../../base/times.ts';
import { Backoff } from '../../../ports/backoff.ts';
import { retry, RETRYABLE } from '../../../replication/cluster/leader-rpc.ts';
import type { MirrorContext } from '../context.ts';
import { noSource } from '../forwarding.ts';
import type { MirrorAnswer } from '../link.ts';
import type { InheritedRecords } from '../state.ts';
import { originOf, partitionOfInherited } from './record-rows.ts';
import { rowsIn, type RecordRange } from './record-store.ts';

/** What a pass has stored so far. */
interface Copied {
  readonly partitionCounts: Set<number>;
  expiresAt: Revision;
}

/** After a pass that took no longer than this, the last pass is short too. */
const SHORT_PASS_MS = 1000;
const MAX_PASSES = 5;
const PAUSES_MS = [50, 500] as const;

export class RecordCopy {
  readonly #context: MirrorContext;
  #catchingUp: Promise<void> | null = null;
  #lastPass: InheritedRecords | undefined;

  constructor(context: MirrorContext) {
    this.#context = context;
  }

  /** What this cluster has. The caller stores it with the next stage of the promotion. */
  get inherited(): InheritedRecords | undefined {
    const stored = this.#context.role.state.inherited;
    return (this.#lastPass?.upTo ?? 0) > (stored?.upTo ?? 0) ? this.#lastPass : stored;
  }

  /** Repeats passes until little is left. A repeated request for the promotion waits for the same passes. */
  catchUp(): Promise<void> {
    return (this.#catchingUp ??= this.#repeatPasses().finally(() => (this.#catchingUp = null)));
  }

  async #repeatPasses(): Promise<void> {
    const { clock } = this.#context;
    for (let passes = 0; passes < MAX_PASSES; passes++) {
      const beganMs = clock.monotonicMs();
      await this.pass();
      if (clock.monotonicMs() - beganMs <= SHORT_PASS_MS) return;
    }
  }

  /** Copies the records up to the watermark. */
  async pass(): Promise<void> {
    const { mirrorView, logger } = this.#context;
    const { upTo: above = 0, expiresAt = 0, partitionCounts = [] } = this.inherited ?? {};
    const range = { above, upTo: mirrorView.mark.revision, from: '' };
    const copied: Copied = { expiresAt, partitionCounts: new Set(expiresAt > range.upTo ? partitionCounts : []) };
    try {
      const count = await this.#copyPartition({ ...range, partition: 0 }, null, copied);
      const others = Array.from({ length: count - 1 }, (_, i) => ({ ...range, partition: i + 1 }));
      await Promise.all(others.map((other) => this.#copyPartition(other, count, copied)));
    } catch (error) {
      // A switch is one way to upgrade a pair of clusters, so an earlier release must not prevent it.
      if (errorOrThrow(error).code !== 'not_implemented') throw error;
      const text = 'a node runs a release before 0.12.0, so a write that is retried after the promotion may run twice';
      return logger.warn({}, text);
    }
    if (range.upTo <= (this.inherited?.upTo ?? 0)) return;
    this.#lastPass = { upTo: range.upTo, expiresAt: copied.expiresAt, partitionCounts: [...copied.partitionCounts] };
  }

  /** Resolves with the source's partition count, which must stay `expectedCount` if that is known. */
  async #copyPartition(range: RecordRange, expectedCount: number | null, copied: Copied): Promise<number> {
    const { idempotencyRecords: records, host, foundingPartitions } = this.#context;
    const layout = { partitionCount: host.groups.length, foundingPartitions };
    for (let { from } = range, count = expectedCount; ;) {
      const page = await this.#fetch({ ...range, from });
      count ??= page.partitions!;
      if (page.partitions !== count)
        throw new CairnError('unavailable', 'the source was split while its idempotency records were copied');
      const rows = rowsIn(page.rows ?? new Uint8Array(0));
      for (const { key, expiresAt } of rows) {
        copied.partitionCounts.add(originOf(key).partitionCount);
        copied.expiresAt = Math.max(copied.expiresAt, expiresAt);
      }
      const parts = Map.groupBy(rows, ({ key }) => partitionOfInherited(key, layout));
      await Promise.all(Array.from(parts, ([partition, part]) => records.store(partition, part, range.upTo)));
      if (!page.next) return count;
      from = page.next;
    }
  }

  async #fetch(range: RecordRange): Promise<NonNullable<MirrorAnswer['records']>> {
    const { link, role, clock, requestTimeoutMs } = this.#context;
    if (link === null) throw noSource();
    const request = { historyId: role.state.history!.id, records: range };
    const answer = await retry(
      new Backoff(clock, requestTimeoutMs, ...PAUSES_MS),
      async () => (await link.connect()).call(request, 2 * requestTimeoutMs, true),
      ({ code }) => RETRYABLE.has(code) || code === 'rate_limited',
    );
    if (answer instanceof CairnError) throw answer;
    if (!answer.records) throw new CairnError('not_implemented', 'the source does not list its idempotency records');
    return answer.records;
  }
}
