// Reads one page, and starts over with a scan if the read gives up its shared index. The scan keeps the order of the
// first plan, so the items and the cursor are the same (rule index-changes-no-answer).
//
// A scan also matches values that the index omits, and a `$regex` may fail or be slow on these values. So if the scan
// fails or is late, the index is read again without a budget, and the first complete result counts.

import type { PlanJson } from '../../base/query-json.ts';
import { succeedsWithin } from '../../ports/backoff.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Collector, Task } from './collector.ts';
import { SCAN_IS_CHEAPER } from './index-reads/budgeted-candidates.ts';
import type { PageRead } from './page-read.ts';
import { planJsonOf, scanPlanOf, type Plan } from './plan.ts';

/** A scan is late after this share of the query's timeout. */
const LATE_SHARE = 0.2;

export class AdaptiveRead {
  /** The plan that has given the result. */
  plan: Plan;
  readonly #clock: Clock;
  readonly #task: Task;
  readonly #partitions: readonly number[];
  readonly #open: (task: Task) => PageRead;
  readonly #attempts: PageRead[] = [];
  #isClosed = false;

  constructor(clock: Clock, task: Task, partitions: readonly number[], open: (task: Task) => PageRead) {
    this.plan = task.plan;
    this.#clock = clock;
    this.#task = task;
    this.#partitions = partitions;
    this.#open = open;
  }

  get bytes(): number {
    return this.#attempts.reduce((sum, { collector }) => sum + collector.bytes, 0);
  }

  get indexRows(): number {
    return this.#attempts.reduce((sum, { indexRows }) => sum + indexRows, 0);
  }

  /** What was really read. For a tentative plan, that depends on the keys of other prefixes. */
  get json(): PlanJson {
    const { request, plan } = this.#task;
    return {
      ...planJsonOf(this.plan, request),
      examined: this.#attempts.reduce((sum, { examined }) => sum + examined, 0),
      ...(plan.isTentative === true && { indexRows: this.indexRows }),
      ...(this.plan.index !== plan.index && { abandonedIndex: plan.index!.name }),
    };
  }

  /** The result is incomplete if `close` was called meanwhile. */
  read(): Promise<Collector> {
    return this.plan.isTentative === true ? this.#readTentatively() : this.#readBy(this.plan);
  }

  close(): void {
    this.#isClosed = true;
    for (const attempt of this.#attempts) attempt.close();
  }

  async #readTentatively(): Promise<Collector> {
    const { request, plan } = this.#task;
    try {
      return await this.#readBy(plan);
    } catch (error) {
      if (error !== SCAN_IS_CHEAPER) throw error;
    }
    const byScan = this.#readBy((this.plan = scanPlanOf(plan.order)));
    if (await succeedsWithin(this.#clock, byScan, LATE_SHARE * request.timeoutMs)) return byScan;
    const byIndex = this.#readBy({ ...plan, isTentative: false });
    return Promise.any([byScan, byIndex]).catch(() => byIndex);
  }

  async #readBy(plan: Plan): Promise<Collector> {
    const attempt = this.#open({ ...this.#task, plan });
    this.#attempts.push(attempt);
    try {
      if (!this.#isClosed) await attempt.read(this.#partitions);
    } finally {
      attempt.close();
    }
    // The first complete attempt closes its rival, which therefore resolves later.
    if (!this.#isClosed) this.plan = plan;
    this.close();
    return attempt.collector;
  }
}
