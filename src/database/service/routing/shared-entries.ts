// A batch of 100 keys has parts in some 50 partitions, and an entry costs more than its two rows. So
// small batches wait for the end of the loop turn, and their operations on one partition become one
// entry, with one revision. More batches arrive while those of a turn are parsed, so they wait for a
// few further turns as long as each brings some. No timer is involved: an empty turn ends the wait.
//
// No batch may notice the others (rule shared-entries-change-nothing). So an entry is shared only
// if no key is in it twice, and only if it is appended in this step. A part that meets a lock, a
// limit or another leader is written as if it had come alone. So are the parts of a discarded entry.

import { CairnError } from '../../../base/errors.ts';
import { batchAnswer, roomForResults } from '../../commands/batch.ts';
import type { Batch, BatchOperation, Done, Outcome } from '../../commands/command.ts';
import { partsOf } from '../../commands/parts.ts';
import { repeatedKeys } from '../../commands/repeated-keys.ts';
import type { Repeat } from '../../writes/discarded-writes.ts';
import { DiscardedWrite } from '../../../replication/groups/group.ts';
import type { Clock } from '../../../ports/clock.ts';

/** A larger batch fills its entries by itself. */
const MAX_OPERATIONS = 512;
/** Fewer operations are parsed so quickly that another turn seldom brings more. */
const MIN_OPERATIONS_OF_TURN = 32;
/** This many operations fill their entries well enough. */
const MAX_GATHERED_OPERATIONS = 2048;
const MAX_EXTRA_TURNS = 3;

export interface SharedEntriesOptions {
  readonly clock: Pick<Clock, 'defer'>;
  /** Makes a batch an entry in this step. Returns false if nothing has happened. */
  readonly append: (partition: number, batch: Batch, done: Done) => boolean;
  /** Writes a batch by itself. */
  readonly write: (batch: Batch, done: Done) => void;
  readonly repeat: Repeat;
}

/** One batch, until all its operations have their results. */
class PendingBatch {
  readonly batch: Batch;
  /** Where its operations begin among those of the turn. */
  readonly first: number;
  /** The positions of the operations that are in no shared entry. */
  readonly alone: number[] = [];
  readonly #done: Done;
  readonly #results: Outcome[];
  #missing: number;

  constructor(batch: Batch, first: number, done: Done) {
    this.batch = batch;
    this.first = first;
    this.#done = done;
    this.#missing = batch.operations.length;
    this.#results = roomForResults(batch.operations);
  }

  /** The operation at `position` was the one at `index` in the batch that has this outcome. */
  settle(position: number, outcome: Outcome, index: number): void {
    this.#results[position] = outcome instanceof CairnError ? outcome : outcome.results![index]!;
    if (--this.#missing === 0) this.#done(batchAnswer(this.#results));
  }

  /** Passes the operations at these positions to `write`, as a batch of their own. */
  writePart(positions: readonly number[], write: SharedEntriesOptions['write']): void {
    const operations = positions.map((position) => this.batch.operations[position]!);
    write({ ...this.batch, operations }, (outcome) => {
      positions.forEach((position, i) => this.settle(position, outcome, i));
    });
  }
}

export class SharedEntries {
  readonly #options: SharedEntriesOptions;
  #waiting: { readonly batch: Batch; readonly done: Done }[] = [];
  /** The waiting operations that came in this turn, and in earlier ones. */
  #arrived = 0;
  #gathered = 0;
  #extraTurns = 0;

  constructor(options: SharedEntriesOptions) {
    this.#options = options;
  }

  write(batch: Batch, done: Done): void {
    const { mayShare, retry, operations } = batch;
    const shares = mayShare === true && retry === undefined && operations.length > 0;
    if (!shares || operations.length > MAX_OPERATIONS) {
      this.#options.write(batch, done);
      return;
    }
    this.#arrived += operations.length;
    if (this.#waiting.push({ batch, done }) === 1) this.#options.clock.defer(this.#endTurn);
  }

  readonly #endTurn = (): void => {
    const expectsMore = this.#arrived >= MIN_OPERATIONS_OF_TURN;
    this.#gathered += this.#arrived;
    this.#arrived = 0;
    if (expectsMore && this.#gathered < MAX_GATHERED_OPERATIONS && this.#extraTurns++ < MAX_EXTRA_TURNS) {
      this.#options.clock.defer(this.#endTurn);
      return;
    }
    this.#gathered = this.#extraTurns = 0;
    this.#writeWaiting();
  };

  #writeWaiting(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    if (waiting.length === 1) {
      this.#options.write(waiting[0]!.batch, waiting[0]!.done);
      return;
    }
    const operations: BatchOperation[] = [];
    const owners: PendingBatch[] = [];
    const batches = waiting.map(({ batch, done }) => {
      const pending = new PendingBatch(batch, operations.length, done);
      for (const operation of batch.operations) {
        operations.push(operation);
        owners.push(pending);
      }
      return pending;
    });
    for (const { partition, items, positions } of partsOf(operations, ({ key }) => key.partition)) {
      if (repeatedKeys(items).length === 0 && this.#append(partition, items, positions, owners)) continue;
      for (const position of positions) owners[position]!.alone.push(position - owners[position]!.first);
    }
    for (const pending of batches) if (pending.alone.length > 0) pending.writePart(pending.alone, this.#options.write);
  }

  #append(
    partition: number,
    operations: BatchOperation[],
    positions: number[],
    owners: readonly PendingBatch[],
  ): boolean {
    return this.#options.append(partition, { kind: 'batch', operations }, (outcome) => {
      if (outcome instanceof DiscardedWrite) return this.#repeatEach(positions, owners, outcome);
      for (let i = 0; i < positions.length; i++) {
        const owner = owners[positions[i]!]!;
        owner.settle(positions[i]! - owner.first, outcome, i);
      }
    });
  }

  /** Each batch has its own user, whose rights are checked again. */
  #repeatEach(positions: readonly number[], owners: readonly PendingBatch[], discard: DiscardedWrite): void {
    for (const { items } of partsOf(positions, (position) => owners[position]!.first)) {
      const owner = owners[items[0]!]!;
      const own = items.map((position) => position - owner.first);
      owner.writePart(own, (batch, done) => this.#options.repeat(batch, done, discard));
    }
  }
}
