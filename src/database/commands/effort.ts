import { CairnError } from '../../base/errors.ts';
import { partitionLimitFactor } from '../../base/placement.ts';
import type { TxnOperation } from './command.ts';
import type { OperationResult } from './content.ts';
import { WorkBudget } from '../../encoding/json/work-budget.ts';

/** The limit of the values that a transaction reads. It bounds the answer. */
export const MAX_READ_BYTES = 16 << 20;
/** Patches count their values before and after. A transaction may patch as much as a patch of the largest value does. */
export const MAX_PATCH_BYTES: number = 2 * MAX_READ_BYTES;
/** The share of each of 64 partitions, whose answers are in memory together. */
export const MAX_PART_READ_BYTES = 4 << 20;
/** The limit of the values that a transaction compares. Even the smallest node may load this much from disk for it. */
export const MAX_COMPARED_BYTES = 48 << 20;

/**
 * The share of one participant of a transaction across partitions (transactions/allowance.ts). Its vote and its intent
 * have the values of both branches, and must each fit one message.
 */
export function maxPartReadBytes(partitionCount: number, hasBothBranches: boolean): number {
  const maxBytes = hasBothBranches ? MAX_READ_BYTES / 2 : MAX_READ_BYTES;
  return Math.min(maxBytes, MAX_PART_READ_BYTES * partitionLimitFactor(partitionCount));
}

/** Limits the values that a transaction has in memory. Its time is limited by `budget`. */
export class Effort {
  readonly budget: WorkBudget;
  readonly #maxReadBytes: number;
  readonly #maxPatchBytes: number;
  #readBytes = 0;
  #comparedBytes = 0;
  #patchBytes = 0;

  constructor(budget: WorkBudget = new WorkBudget(), maxReadBytes = MAX_READ_BYTES, maxPatchBytes = MAX_PATCH_BYTES) {
    this.budget = budget;
    this.#maxReadBytes = maxReadBytes;
    this.#maxPatchBytes = maxPatchBytes;
  }

  /** Counts a value that is read. Throws `too_large`. */
  read(bytes: number): void {
    this.#readBytes += bytes;
    if (this.#readBytes > this.#maxReadBytes) throw tooMuch('reads', this.#maxReadBytes);
  }

  /** Counts a value that is compared. Throws `too_large`. */
  compare(bytes: number): void {
    this.#comparedBytes += bytes;
    if (this.#comparedBytes > MAX_COMPARED_BYTES) throw tooMuch('compares', MAX_COMPARED_BYTES);
  }

  /** Counts a value before or after a patch. Throws `too_large`. */
  patch(bytes: number): void {
    this.#patchBytes += bytes;
    if (this.#patchBytes > this.#maxPatchBytes) throw tooMuch('patches', this.#maxPatchBytes);
  }
}

/** The bytes of the values that the gets among `operations` have found. */
export function readBytesOf(operations: readonly TxnOperation[], results: readonly OperationResult[]): number {
  return results.reduce(
    (sum, result, i) =>
      sum + (result.kind === 'found' && operations[i]!.kind === 'get' ? (result.found?.value.length ?? 0) : 0),
    0,
  );
}

export function readsTooMuch(maxBytes: number): CairnError {
  return tooMuch('reads, compares and patches', maxBytes);
}

function tooMuch(does: string, maxBytes: number): CairnError {
  const expected = `the transaction ${does} more than ${maxBytes} bytes of values`;
  return new CairnError('too_large', `${expected}; split it into several transactions`);
}
