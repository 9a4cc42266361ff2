// The keys of a batch in one partition become one entry, and the size of an entry is limited. With few partitions, a
// batch would meet that limit much sooner than with many. So a batch that the leader rejects as too large is split by
// the hashes of its keys, as further partitions would split it, and the pieces are written in turn. Keys with the same
// hash tag stay in one piece (rule batches-are-atomic).
//
// A retry must not execute a piece twice (rule retries-meet-their-record). So a batch that may be retried is split
// only after the leader has recorded a permission to split it. Every retry gets that permission again, makes the same
// pieces, and meets the record of each piece. The piece of a key depends only on the key's hash. So this also holds if
// the partition was split in between, and the retry brings only some of the keys to each child.

import { createHash } from 'node:crypto';
import { CairnError } from '../../../base/errors.ts';
import { batchAnswer, roomForResults } from '../../commands/batch.ts';
import { hasSeveralPlacements, isSplitPermission, placementHashOf } from '../../commands/batch-split.ts';
import type { Batch, BatchOperation, Command, Done, Outcome, Retry } from '../../commands/command.ts';
import { systemKey } from '../../commands/key.ts';
import { partsOf, withSender } from '../../commands/parts.ts';
import { exceedsEntry } from '../../commands/write-limits.ts';
import { sleep } from '../../../ports/backoff.ts';
import type { Clock } from '../../../ports/clock.ts';
import { unknownOutcome } from './routed-call.ts';
import { RoutedWrite } from './routed-write.ts';
import type { Router } from './router.ts';

/** More pieces need more commits. With fewer, more evaluations are wasted on pieces that are still too large. */
const PIECES_PER_SPLIT = 8;
const OVERLOAD_PAUSE_MS = 50;

export class BatchSplitting {
  readonly #router: Pick<Router, 'resume'>;
  readonly #clock: Clock;
  readonly #onWrite: ((partition: number) => void) | undefined;

  /** `onWrite` is called for each piece. The leader counts each piece too, and both must agree on the write origin. */
  constructor(router: Pick<Router, 'resume'>, clock: Clock, onWrite?: (partition: number) => void) {
    this.#router = router;
    this.#clock = clock;
    this.#onWrite = onWrite;
  }

  /** Returns the call for a command of one partition. If the command is a batch, the call splits it when necessary. */
  callOf(partition: number, deadlineMs: number, command: Command, done: Done, depth = 0): RoutedWrite {
    if (command.kind !== 'batch') return new RoutedWrite(partition, deadlineMs, command, done);
    const call: RoutedWrite = new RoutedWrite(partition, deadlineMs, command, (outcome) => {
      if (exceedsEntry(outcome)) void this.#split(call, outcome, depth).then(done);
      else done(outcome);
    });
    return call;
  }

  /** `depth` counts the splits that have made this batch. */
  async #split(call: RoutedWrite, rejection: Outcome, depth: number): Promise<Outcome> {
    const batch = call.command as Batch;
    const { operations, retry } = batch;
    if (!hasSeveralPlacements(batch) && !isSplitPermission(rejection)) return rejection;
    if (retry !== undefined && !isSplitPermission(rejection)) {
      // Without a recorded permission, a retry might not make the same pieces.
      if (retry.by === 'key' || retry.isRepeated) return rejection;
      // A leader records a rejection for a session only if the write is marked as repeated.
      return this.#write(call, { ...batch, retry: { ...retry, isRepeated: true } }, depth);
    }
    const results = roomForResults(operations);
    const pieces = partsOf(operations, (operation) => pieceOf(operation, depth));
    for (const { partition: number, items, positions } of pieces) {
      const piece = withSender<Batch>(
        { kind: 'batch', operations: items },
        retry && retryOfPiece(retry, number),
        batch,
      );
      const outcome = await this.#write(call, piece, depth + 1);
      for (const [i, position] of positions.entries()) {
        results[position] = outcome instanceof CairnError ? outcome : outcome.results![i]!;
      }
    }
    return batchAnswer(results);
  }

  /**
   * All pieces share the deadline of the first call. The earlier pieces may have filled the memtables, so a piece waits
   * while the leader is overloaded.
   */
  async #write({ partition, deadlineMs }: RoutedWrite, batch: Batch, depth: number): Promise<Outcome> {
    // An earlier attempt of the request may have written the piece.
    let outcome: Outcome = unknownOutcome('the batch was too large to be written within the request timeout');
    while (this.#clock.monotonicMs() < deadlineMs) {
      this.#onWrite?.(partition);
      outcome = await new Promise((done) =>
        this.#router.resume(this.callOf(partition, deadlineMs, batch, done, depth)),
      );
      if (!(outcome instanceof CairnError) || outcome.code !== 'overloaded') break;
      await sleep(this.#clock, OVERLOAD_PAUSE_MS);
    }
    return outcome;
  }
}

/** Each split uses the next digit of the hash, from the lowest on. Partitions use the highest digits. */
export function pieceOf(operation: BatchOperation, depth: number): number {
  return Math.floor(placementHashOf(operation) / PIECES_PER_SPLIT ** depth) % PIECES_PER_SPLIT;
}

/** A partition keeps one record for each name, so each piece gets a name that is derived from the name of its batch. */
export function retryOfPiece(retry: Retry, number: number): Retry {
  const hash = createHash('sha256').update(Uint8Array.of(number));
  if (retry.by === 'session') {
    const client = hash.update(retry.client, 'latin1').digest().toString('latin1', 0, retry.client.length);
    return { ...retry, client };
  }
  const name = hash.update(retry.fingerprint).update(retry.name).digest('base64url');
  // The key of the record ends with the name.
  const prefix = retry.rowKey.bytes.subarray(0, -retry.name.length);
  return { ...retry, name, rowKey: systemKey(Buffer.concat([prefix, Buffer.from(name)])) };
}
