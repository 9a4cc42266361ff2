import { copyBytes } from '../../../base/bytes.ts';
import { CairnError } from '../../../base/errors.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import type { PartitionLayout } from '../../../base/placement.ts';
import type { ClusterContext } from '../../../replication/cluster/context.ts';
import type { Rpc } from '../../../replication/peers/rpc.ts';
import { Backoff } from '../../../ports/backoff.ts';
import { RETRIES } from '../../../storage/lsm/row-key.ts';
import { hasOneKey, type Batch, type Command, type KeyedCall, type Outcome } from '../../commands/command.ts';
import { problemOf } from '../../commands/command-table.ts';
import { systemKey, type Key } from '../../commands/key.ts';
import { NOT_HERE, type NeedsFetch } from '../../commands/state.ts';
import { Step, type Evaluation, type Work } from '../step.ts';
import type { LeaderCalls, LocalAnswer } from '../../../replication/cluster/leader-rpc.ts';
import type { WriteLimits } from '../../commands/write-limits.ts';
import type { Writer } from '../writer.ts';
import { bringsOwnReservation, hasFingerprint, keyReused, reservationKeyOf } from './idempotency-keys.ts';
import { CLAIM, FIND_RECORD, WRITE_CLAIM, type Reservation } from './reservation-rpcs.ts';
import { reservationPartitionOf } from './row-placement.ts';

/** A leader that is silent for this long may be gone. Then the next one is asked. */
const ATTEMPT_MS = 1000;
const [FIRST_PAUSE_MS, LAST_PAUSE_MS] = [5, 50];

export interface IdempotencyReservationsOptions extends WriteLimits, PartitionLayout, Pick<ClusterContext, 'clock'> {
  readonly writer: Pick<Writer, 'execute' | 'writeAhead'>;
  readonly calls: LeaderCalls;
}

/**
 * Binds an idempotency key to one request (rule one-request-for-a-key).
 *
 * The record of a request is in a partition of its keys, so a request with other keys would not
 * meet it. Therefore the request first reserves the idempotency key, in the partition that this key
 * itself hashes to. A reservation ("claim" on disk and between nodes) is an empty batch with the
 * fingerprint of the request. It does not say whether the request took effect, so the same request
 * may reserve the key any number of times.
 *
 * No record may outlive its reservation in a crash. So a request waits until its reservation is
 * committed, with two exceptions for a write of one key. If both rows belong to one partition, they
 * share an entry. On a single node, the reservation only has to precede the write in the log, and
 * one sync stores both.
 *
 * Data from cluster version 5 has records without a reservation. Such a write of one key keeps its
 * answer even if another request has reserved the key since: before it is rejected, its partition is
 * asked for its record.
 */
export class IdempotencyReservations {
  readonly #options: IdempotencyReservationsOptions;

  constructor(options: IdempotencyReservationsOptions) {
    this.#options = options;
  }

  /** Returns true if the command may be written at once. Otherwise it needs `reserve`. */
  reserveNow(command: Command, retry: KeyedCall): boolean {
    if (!hasOneKey(command)) return false;
    if (bringsOwnReservation(command, retry, this.#options) || bugPlanted('idempotency-write-unclaimed')) return true;
    if (problemOf(command, this.#options) !== null) return false;
    const { rowKey, fingerprint } = retry;
    return this.#options.writer.writeAhead(
      reservationPartitionOf(rowKey.hash, this.#options),
      reservationBatch(rowKey.bytes, fingerprint),
    );
  }

  /**
   * Rejects with `idempotency_key_reused` if another request has the key. Resolves only before the
   * deadline.
   */
  async reserve(command: Command, { rowKey, fingerprint }: KeyedCall, deadlineMs: number): Promise<void> {
    // The user may correct an empty or invalid request, and send it with the same key. A batch is
    // validated later, part by part.
    if (command.kind === 'batch' && command.operations.length === 0) return;
    const problem = command.kind === 'batch' ? null : problemOf(command, this.#options);
    if (problem !== null) throw problem;
    const reservation = { recordKey: rowKey.bytes, fingerprint };
    const partition = reservationPartitionOf(rowKey.hash, this.#options);
    try {
      await this.#ask(partition, hasOneKey(command) ? WRITE_CLAIM : CLAIM, reservation, this.answer, deadlineMs);
    } catch (error) {
      if (!hasOneKey(command) || !(error instanceof CairnError) || error.code !== 'idempotency_key_reused') throw error;
      const primary = command.key.partition;
      await this.#ask(primary, FIND_RECORD, { partition: primary, ...reservation }, this.findRecord, deadlineMs);
    }
  }

  /** Calls one leader after the other. These requests are safe to repeat. */
  async #ask(
    partition: number,
    rpc: Rpc<Reservation, null>,
    reservation: Reservation,
    local: LocalAnswer<Reservation, null>,
    deadlineMs: number,
  ): Promise<void> {
    const { calls, clock } = this.#options;
    const attempts = new Backoff(clock, deadlineMs - clock.monotonicMs(), FIRST_PAUSE_MS, LAST_PAUSE_MS);
    for (;;) {
      let isAnswered = true;
      try {
        await calls.ask(partition, rpc, reservation, local, Math.min(deadlineMs, clock.monotonicMs() + ATTEMPT_MS));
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

  /** Serves CLAIM and WRITE_CLAIM, on the leader of the reservation's partition. */
  readonly answer = ({ recordKey, fingerprint }: Reservation): Promise<null> => {
    const partition = reservationPartitionOf(systemKey(recordKey).hash, this.#options);
    return this.#write(partition, reservationBatch(recordKey, fingerprint));
  };

  /** Serves FIND_RECORD, on the leader of the partition that it names. */
  readonly findRecord = ({ recordKey, fingerprint, partition = 0 }: Reservation): Promise<null> => {
    if (partition >= this.#options.partitionCount) {
      return Promise.reject(
        new CairnError(
          'protocol_error',
          `another node asked to reserve an Idempotency-Key in partition ${partition}, which does not exist`,
        ),
      );
    }
    return this.#write(partition, new RecordStep(systemKey(copyBytes(recordKey)), fingerprint));
  };

  async #write(partition: number, work: Work): Promise<null> {
    const outcome = await this.#options.writer.execute(partition, work);
    if (outcome instanceof CairnError) throw outcome;
    return null;
  }
}

function reservationBatch(recordKey: Uint8Array, fingerprint: Uint8Array): Batch {
  const retry: KeyedCall = {
    by: 'key',
    name: '',
    rowKey: reservationKeyOf(recordKey),
    fingerprint,
    isReservation: true,
  };
  return { kind: 'batch', operations: [], retry };
}

/**
 * Looks for the record of a request, and writes nothing. Fails with `idempotency_key_reused`
 * without one.
 */
class RecordStep extends Step {
  readonly #rowKey: Key;
  readonly #fingerprint: Uint8Array;

  constructor(rowKey: Key, fingerprint: Uint8Array) {
    super();
    this.#rowKey = rowKey;
    this.#fingerprint = fingerprint;
  }

  evaluate({ state }: Evaluation): Outcome | NeedsFetch {
    const version = state.read(this.#rowKey, RETRIES);
    if (version === NOT_HERE) return 'needs-fetch';
    return version !== null && hasFingerprint(version, this.#fingerprint) ? { revision: state.revision } : keyReused();
  }
}
