import { copyBytes } from '../../base/bytes.js';
import { CairnError } from '../../base/errors.js';
import { bugPlanted } from '../../base/mutations.js';
import type { Features } from '../../base/versions.js';
import type { Rpc } from '../../peers/rpc.js';
import { Backoff } from '../../ports/backoff.js';
import type { Clock } from '../../ports/clock.js';
import { hasOneKey, type Command, type Done, type KeyedCall } from '../../commands/command.js';
import type { Batch } from '../../commands/batch.js';
import { problemOf } from '../../commands/command-table.js';
import { systemKey } from '../../commands/key.js';
import type { Work } from '../step.js';
import type { LeaderCalls, LocalAnswer } from '../../cluster/leader-rpc.js';
import type { WriteLimits } from '../../commands/write-limits.js';
import type { Writer } from '../writer.js';
import { CLAIM, FIND_RECORD, WRITE_CLAIM, type Claim } from './claim-rpcs.js';
import { bringsOwnClaim, claimKeyOf, claimPartitionOf } from './idempotency-keys.js';
import { RecordStep } from './record-step.js';

/** A leader that is silent for so long may be gone. Then the next one is asked. */
const ATTEMPT_MS = 1000;
const [FIRST_PAUSE_MS, LAST_PAUSE_MS] = [5, 50];
const NO_OPERATIONS: Batch['operations'] = [];

export interface IdempotencyReservationsOptions extends WriteLimits {
  readonly partitionCount: number;
  readonly writer: Pick<Writer, 'write' | 'writeAhead'>;
  readonly features: Features;
  readonly calls: LeaderCalls;
  readonly clock: Clock;
}

/**
 * Binds an idempotency key to one request (rule one-request-for-a-key).
 *
 * The record of a request is in a partition of its keys, so a request with other keys would not meet
 * it. Therefore the request first claims the idempotency key, in the partition that this key itself
 * hashes to. A claim is an empty batch with the fingerprint of the request. It does not say whether the
 * request took effect, so the same request may claim the key any number of times.
 *
 * No record may outlive its claim in a crash. So a request waits until its claim is committed, with two
 * exceptions for a write of one key. If both rows belong to one partition, they share an entry. On a node
 * alone, the claim only has to precede the write in the log, and one sync stores both.
 *
 * At cluster version 5, a write of one key has no claim. Such a write keeps its answer even if another
 * request has claimed the key since: before it is refused, its partition is asked for its record.
 */
export class IdempotencyReservations {
  readonly #options: IdempotencyReservationsOptions;

  constructor(options: IdempotencyReservationsOptions) {
    this.#options = options;
  }

  /** True if the command may be written at once. Otherwise nothing has happened, and it needs `claim`. */
  claimNow(command: Command, retry: KeyedCall): boolean {
    if (!hasOneKey(command)) return false;
    const { partitionCount, writer, features } = this.#options;
    if (!features.has('write-claims')) return true;
    if (bringsOwnClaim(command, retry, partitionCount) || bugPlanted('idempotency-write-unclaimed')) return true;
    if (problemOf(command, this.#options) !== null) return false;
    const { rowKey, fingerprint } = retry;
    return writer.writeAhead(claimPartitionOf(rowKey, partitionCount), claimBatch(rowKey.bytes, fingerprint));
  }

  /** Rejects with `idempotency_key_reused` if another request has the key. Resolves only before the deadline. */
  async claim(command: Command, { rowKey, fingerprint }: KeyedCall, deadlineMs: number): Promise<void> {
    // The user may correct such requests, and send them with the same key.
    if (command.kind === 'batch' && command.operations.length === 0) return;
    const problem = command.kind === 'batch' ? null : problemOf(command, this.#options);
    if (problem !== null) throw problem;
    const claim = { recordKey: rowKey.bytes, fingerprint };
    const partition = claimPartitionOf(rowKey, this.#options.partitionCount);
    try {
      await this.#ask(partition, hasOneKey(command) ? WRITE_CLAIM : CLAIM, claim, this.answer, deadlineMs);
    } catch (error) {
      if (!hasOneKey(command) || !(error instanceof CairnError) || error.code !== 'idempotency_key_reused') throw error;
      const home = command.key.partition;
      await this.#ask(home, FIND_RECORD, { partition: home, ...claim }, this.findRecord, deadlineMs);
    }
  }

  /** Asks one leader after the other. The questions may be repeated. */
  async #ask(
    partition: number,
    rpc: Rpc<Claim, null>,
    claim: Claim,
    local: LocalAnswer<Claim, null>,
    deadlineMs: number,
  ): Promise<void> {
    const { calls, clock } = this.#options;
    const attempts = new Backoff(clock, deadlineMs - clock.monotonicMs(), FIRST_PAUSE_MS, LAST_PAUSE_MS);
    for (;;) {
      let isAnswered = true;
      try {
        await calls.ask(partition, rpc, claim, local, Math.min(deadlineMs, clock.monotonicMs() + ATTEMPT_MS));
      } catch (error) {
        if (!(error instanceof CairnError)) throw error;
        if (error.code === 'unavailable' || error.extra?.['outcome'] === 'unknown') isAnswered = false;
        else throw error;
      }
      if (attempts.areOver) break;
      if (isAnswered) return;
      await attempts.pause();
    }
    const text = 'the Idempotency-Key could not be stored in time, so this attempt was not executed';
    throw new CairnError('unavailable', `${text}; send the request again with the same key`);
  }

  /** Answers CLAIM and WRITE_CLAIM, on the leader of the claim's partition. */
  readonly answer = ({ recordKey, fingerprint }: Claim): Promise<null> => {
    const partition = claimPartitionOf(systemKey(recordKey), this.#options.partitionCount);
    return this.#write(partition, claimBatch(recordKey, fingerprint));
  };

  /** Answers FIND_RECORD, on the leader of the partition that it names. */
  readonly findRecord = ({ recordKey, fingerprint, partition = 0 }: Claim): Promise<null> => {
    if (partition >= this.#options.partitionCount) {
      return Promise.reject(new CairnError('protocol_error', `there is no partition ${partition}`));
    }
    return this.#write(partition, new RecordStep(systemKey(copyBytes(recordKey)), fingerprint));
  };

  #write(partition: number, work: Work): Promise<null> {
    return new Promise((resolve, reject) => {
      const done: Done = (outcome) => (outcome instanceof CairnError ? reject(outcome) : resolve(null));
      const refusal = this.#options.writer.write(partition, work, done);
      if (refusal !== null) reject(refusal);
    });
  }
}

function claimBatch(recordKey: Uint8Array, fingerprint: Uint8Array): Batch {
  const retry: KeyedCall = { by: 'key', name: '', rowKey: claimKeyOf(recordKey), fingerprint, isClaim: true };
  return { kind: 'batch', operations: NO_OPERATIONS, retry };
}
