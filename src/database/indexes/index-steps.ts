import type { CairnError } from '../../base/errors.ts';
import type { Outcome } from '../commands/command.ts';
import type { Key } from '../commands/key.ts';
import { ROW_OVERHEAD_BYTES } from '../../replication/groups/rows.ts';
import { READY, writeProgress, type IndexProgress } from '../index-catalog/index-progress.ts';
import { Step, type Evaluation } from '../writes/step.ts';
import type { IndexPage, PageValue } from './index-page.ts';

/**
 * A step ends near this size. The engine reserves the worst case for each row of an entry, so one with
 * thousands of rows would make it flush a small memtable long before that is full.
 */
export const MAX_STEP_BYTES = 32 << 10;

/** What a step needs of the work that it is part of. */
export interface StepOwner {
  /** Returns an error once the leader, its term or its set of indexes has changed. */
  refusal(): CairnError | null;
  /** Runs the evaluation, and counts the time that it takes. */
  timed(evaluate: () => void, onlyCopies: boolean): void;
}

/** Handles as many of its items as fit one entry, and notes in the progress row how far it came. */
export abstract class IndexStep extends Step {
  /** How many items the entry has handled. */
  takenCount = 0;
  /** The progress row after the entry. Null means that it is deleted. */
  progress: IndexProgress | null = null;
  onAppended: () => void = () => undefined;
  /** Whether a worker has computed the rows, so that the evaluation is a small part of the step's cost. */
  protected readonly onlyCopies: boolean = false;
  readonly #owner: StepOwner;
  readonly #id: number;

  constructor(owner: StepOwner, id: number) {
    super();
    this.#owner = owner;
    this.#id = id;
  }

  override refusal(): CairnError | null {
    return this.#owner.refusal();
  }

  override appended(): void {
    this.onAppended();
  }

  evaluate(evaluation: Evaluation): Outcome {
    const { group, limits, revision, rows } = evaluation;
    // Half of the entry stays free for the progress row and for what the writer adds.
    this.#owner.timed(() => this.take(evaluation, Math.min(MAX_STEP_BYTES, limits.maxEntryBytes / 2)), this.onlyCopies);
    writeProgress(rows, this.#id, group.partition, this.progress);
    return { revision };
  }

  /** Writes rows, and sets `takenCount` and `progress`. It takes at least one item, if there is any. */
  protected abstract take(evaluation: Evaluation, maxBytes: number): void;
}

/**
 * Indexes the values that some keys have now. It writes no key that an intent has locked: the resolve
 * writes rows at the revision of the commit, which may lie below that of this step.
 */
export class BuildStep extends IndexStep {
  override readonly keys: readonly Key[];
  override readonly maxWaitMs: number;
  protected override readonly onlyCopies = true;
  readonly #page: IndexPage;
  readonly #values: readonly PageValue[];

  /** `values` are the next values of the page. */
  constructor(owner: StepOwner, id: number, page: IndexPage, values: readonly PageValue[], maxWaitMs: number) {
    super(owner, id);
    this.keys = values.map(({ key }) => key);
    this.maxWaitMs = maxWaitMs;
    this.#page = page;
    this.#values = values;
  }

  override addsData(): boolean {
    return true;
  }

  protected take(evaluation: Evaluation, maxBytes: number): void {
    const values = this.#values;
    let count = 0;
    while (count < values.length && this.#page.write(values[count]!, evaluation, maxBytes)) count++;
    this.takenCount = count;
    this.progress = this.#page.endsWith(count) ? READY : { phase: 'building', last: values[count - 1]!.key.bytes };
  }
}

/**
 * Deletes rows of an index that the partition no longer keeps. It needs no lock, because no later
 * entry writes such rows, not even a resolve.
 */
export class RemovalStep extends IndexStep {
  readonly #rows: readonly Uint8Array[];
  readonly #isLast: boolean;

  /** `isLast`: these are the last rows, so the progress row is deleted with them. */
  constructor(owner: StepOwner, id: number, rows: readonly Uint8Array[], isLast: boolean) {
    super(owner, id);
    this.#rows = rows;
    this.#isLast = isLast;
  }

  protected take({ state, rows }: Evaluation, maxBytes: number): void {
    let count = 0;
    for (const row of this.#rows) {
      if (count > 0 && rows.length + ROW_OVERHEAD_BYTES + row.length > maxBytes) break;
      state.indexes.remove(rows, row);
      count++;
    }
    this.takenCount = count;
    const isDone = this.#isLast && count === this.#rows.length;
    this.progress = isDone ? null : { phase: 'removing', last: this.#rows[count - 1]! };
  }
}
