// A promoted standby answers a retry from the record of the former source, if the first attempt ran there (rule
// retries-cross-a-switch). The inherited records do not change after the promotion. So a request that has none can go
// on as usual, and its later retries meet the record that this cluster stores.

import { compareBytes } from '../../../base/bytes.ts';
import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import { partitionOf } from '../../../base/placement.ts';
import { batchAnswer } from '../../../database/commands/batch.ts';
import { isSplitPermission } from '../../../database/commands/batch-split.ts';
import { commandBytes, ownCommand, specOf } from '../../../database/commands/command-table.ts';
import type { Batch, BatchOperation, Command, Done, Outcome, Retry } from '../../../database/commands/command.ts';
import type { Key } from '../../../database/commands/key.ts';
import { callerGone, isAbandoned, partsOf, senderRefusal } from '../../../database/commands/parts.ts';
import { comparedRanges } from '../../../database/commands/range-compare.ts';
import { pieceOf, retryOfPiece } from '../../../database/service/routing/batch-splitting.ts';
import { keyReused } from '../../../database/writes/idempotency/idempotency-keys.ts';
import { recordedOutcome } from '../../../database/writes/idempotency/recorded-answer.ts';
import type { MirrorContext } from '../context.ts';
import {
  inheritedKeyOf,
  originOf,
  partitionOfInherited,
  inheritedRecordIn,
  requestNameOf,
  type InheritedRecord,
  type Origin,
} from './record-rows.ts';

export class InheritedRetries {
  readonly #context: MirrorContext;

  constructor(context: MirrorContext) {
    this.#context = context;
  }

  /** A client marks its retries, but a request with an idempotency key does not tell whether it is the first. */
  mayHaveRecord({ retry }: Command): boolean {
    const { inherited } = this.#context.role.state;
    if (inherited === undefined || retry === undefined || (retry.by === 'session' && !retry.isRepeated)) return false;
    return this.#context.host.now() < inherited.expiresAt;
  }

  write(command: Command, done: Done): void {
    const own = ownCommand(command);
    const writing = own.kind === 'batch' ? this.#writeBatch(own) : this.#writeWhole(own);
    writing.then(done, (error: unknown) => done(errorOrThrow(error)));
  }

  async #writeWhole(command: Command): Promise<Outcome> {
    const [record] = await this.#recordsOf(command, command.retry!);
    return (record && recordedOutcome(command, record)) ?? this.#execute(command);
  }

  /** The former source may have executed only the operations of some partitions. */
  async #writeBatch(batch: Batch): Promise<Outcome> {
    const { operations } = batch;
    const recorded = new Map<BatchOperation, Outcome>();
    await this.#findResults(operations, batch.retry!, 0, recorded);
    if (recorded.size === 0) return this.#execute(batch);
    const rest = { ...batch, operations: operations.filter((operation) => !recorded.has(operation)) };
    if (rest.operations.length > 0) setResults(recorded, rest.operations, await this.#execute(rest));
    return batchAnswer(operations.map((operation) => recorded.get(operation)!));
  }

  /** Each record covers the operations of its partition that no earlier source had executed. */
  async #findResults(
    operations: readonly BatchOperation[],
    retry: Retry,
    depth: number,
    results: Map<BatchOperation, Outcome>,
  ): Promise<void> {
    for (const record of await this.#recordsOf({ kind: 'batch', operations }, retry)) {
      const { partitionCount, partition } = record;
      const part = operations.filter(
        (each) => !results.has(each) && partitionAt(partitionCount, each.key) === partition,
      );
      const outcome = part.length === 0 ? null : recordedOutcome({ kind: 'batch', operations: part }, record);
      if (outcome === null) continue;
      if (!isSplitPermission(outcome)) setResults(results, part, outcome);
      else {
        for (const piece of partsOf(part, (operation) => pieceOf(operation, depth)))
          await this.#findResults(piece.items, retryOfPiece(retry, piece.partition), depth + 1, results);
      }
    }
  }

  /** Resolves with the records, oldest first. Rejects with `idempotency_key_reused` if one is of another request. */
  async #recordsOf(command: Command, retry: Retry): Promise<(InheritedRecord & Origin)[]> {
    const { role, idempotencyRecords: records, routed, foundingPartitions } = this.#context;
    const name = requestNameOf(retry);
    const origins = role.state.inherited!.partitionCounts.flatMap((count) => originsOf(command, count));
    const keys = origins.map((origin) => inheritedKeyOf(origin, name));
    if (keys.length === 0) return [];
    const partition = partitionOfInherited(keys[0]!, { partitionCount: routed.partitionCount, foundingPartitions });
    const rows = await routed
      .bounded(commandBytes(command), () => records.find(partition, keys))
      .catch(unlessOlderNode);
    const found = rows.map(({ key, payload }) => ({ ...originOf(key), ...inheritedRecordIn(payload) }));
    if (retry.by === 'key' && found.some(({ fingerprint }) => compareBytes(fingerprint, retry.fingerprint) !== 0))
      throw keyReused();
    return found.sort((a, b) => a.revision - b.revision);
  }

  #execute(command: Command): Promise<Outcome> {
    const refusal = isAbandoned(command) ? callerGone() : senderRefusal(command);
    return new Promise((done) => (refusal === null ? this.#context.routed.write(command, done) : done(refusal)));
  }
}

/** The partitions that may have stored the record. A transaction that compares ranges may commit in any partition. */
function originsOf(command: Command, partitionCount: number): Origin[] {
  const partitions =
    command.kind === 'txn' && comparedRanges(command).length > 0
      ? Array.from({ length: partitionCount }, (_, partition) => partition)
      : specOf(command)
          .keys(command)
          .map((key) => partitionAt(partitionCount, key));
  return [...new Set(partitions)].map((partition) => ({ partitionCount, partition }));
}

function partitionAt(partitionCount: number, { bytes, hash }: Key): number {
  return partitionOf(bytes, 0, bytes.length, hash, partitionCount);
}

function setResults(results: Map<BatchOperation, Outcome>, part: readonly BatchOperation[], outcome: Outcome): void {
  for (const [i, operation] of part.entries())
    results.set(operation, outcome instanceof CairnError ? outcome : outcome.results![i]!);
}

/** A rollback to a release without inherited records must not stop the writes. Other failures execute nothing. */
function unlessOlderNode(error: unknown): never[] {
  const { code, message } = errorOrThrow(error);
  if (code === 'not_implemented') return [];
  if (code === 'overloaded') throw error;
  throw new CairnError(
    'unavailable',
    `the write was not executed, because the records of the former source could not be read: ${message}`,
  );
}
