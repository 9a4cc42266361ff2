import { prefixRange } from '../../base/key-ranges.ts';
import type { TimeSlice } from '../../ports/slice.ts';
import type { RequestedReplicas, ReplicaReadServerOptions } from '../reads/replica-reads/replica-read-server.ts';
import type { Gate } from '../transactions/intent-gate.ts';
import type { Collector, Task } from './collector.ts';
import { BudgetedCandidates } from './index-reads/budgeted-candidates.ts';
import type { Candidates, IndexWork, Planner } from './plan.ts';
import { ScanCandidates, type ScanCandidatesOptions } from './scan-candidates.ts';

export interface LocalCandidatesOptions extends ScanCandidatesOptions, Omit<ReplicaReadServerOptions, 'pool'> {
  /** Makes a read wait for the intents of transactions. */
  readonly gate: Gate;
  readonly planner: Planner;
}

/** What is left to read of some partitions. Any replicas of them can continue with it. */
export interface Part extends RequestedReplicas {
  readonly task: Task;
  /** Empty at the start. Only the plan knows what it means. */
  readonly position: Uint8Array;
  /** The index rows that earlier steps have read. They count against the budget of a tentative plan. */
  readonly earlierRows?: number;
}

/** A query checks for cancellation after this many candidates. */
export const KEYS_AT_ONCE = 1024;

/** Reads a part from the local replicas, by the plan of its task. The caller pins the timestamp. */
export function openCandidates(
  options: LocalCandidatesOptions,
  { task, revision, partitions, indexes, position, earlierRows = 0 }: Part,
  sink: Collector,
  work: IndexWork,
  slice: TimeSlice,
  isLaterStep: boolean,
): Candidates {
  const { host, engine, gate, planner } = options;
  const { request, plan, after } = task;
  const groups = partitions.map((partition) => host.groups[partition]!);
  const range = prefixRange(request.prefix);
  const { order } = plan;
  const read = {
    engine,
    groups,
    indexes,
    revision,
    gate,
    request,
    range,
    order,
    after,
    position,
    slice,
    sink,
    work,
    task,
    isLaterStep,
  };
  if (plan.index === null) return new ScanCandidates(options, read);
  const candidates = planner.open(plan.index, read);
  return plan.isTentative === true ? new BudgetedCandidates(candidates, read, earlierRows) : candidates;
}
