import { CairnError } from '../../base/errors.js';
import { decodePeerMessage, peerWire } from '../../codec/peer-protocol.js';
import { NOTHING, type Rpc } from '../../peers/rpc.js';
import { Attempts } from '../../ports/attempts.js';
import type { Clock } from '../../ports/clock.js';
import type { Batch, Done, KeyedCall, Txn } from '../command.js';
import { systemKey } from '../key.js';
import { txnProblem } from '../transactions/evaluate-txn.js';
import type { LeaderCalls } from '../transactions/leader-calls.js';
import type { WriteLimits } from '../write-limits.js';
import type { Writer } from '../writer.js';
import { FINGERPRINT_BYTES } from './idempotency-keys.js';

/** So begin the keys of the rows with claims. The key of the request's record follows. */
const ROW_PREFIX = Buffer.from('claim/');
/** More than the longest names of a user and of an idempotency key. */
const MAX_RECORD_KEY_BYTES = 1024;
/** A leader that is silent for so long may be gone. Then the next one is asked. */
const ATTEMPT_MS = 1000;
const [FIRST_PAUSE_MS, LAST_PAUSE_MS] = [5, 50];

export interface Claim {
  readonly recordKey: Uint8Array;
  readonly fingerprint: Uint8Array;
}

export const CLAIM: Rpc<Claim, null> = {
  number: peerWire.Rpc.CLAIM,
  question: {
    encode: (claim) => peerWire.ClaimRequest.encode(claim).finish(),
    decode: (bytes) => {
      const { recordKey, fingerprint } = decodePeerMessage(peerWire.ClaimRequest, bytes);
      if (recordKey.length > MAX_RECORD_KEY_BYTES || fingerprint.length !== FINGERPRINT_BYTES) {
        const found = `found ${recordKey.length} and ${fingerprint.length} bytes`;
        throw new CairnError('protocol_error', `expected the key of a record and a fingerprint, ${found}`);
      }
      return { recordKey, fingerprint: Uint8Array.from(fingerprint) };
    },
  },
  answer: NOTHING,
};

export interface KeyClaimsOptions extends WriteLimits {
  readonly partitionCount: number;
  readonly writer: Pick<Writer, 'write'>;
  readonly calls: LeaderCalls;
  readonly clock: Clock;
}

/**
 * Binds an idempotency key to one transaction or batch (rule one-request-for-a-key).
 *
 * The record of a request is in a partition of its keys, so a request with other keys would not meet
 * it. Therefore the request first claims the idempotency key, in the partition that this key itself
 * hashes to. A claim is an empty batch with the fingerprint of the request. It does not say whether the
 * request took effect, so the same request may claim the key any number of times.
 */
export class KeyClaims {
  readonly #options: KeyClaimsOptions;

  constructor(options: KeyClaimsOptions) {
    this.#options = options;
  }

  /** Rejects with `idempotency_key_reused` if another request has the key. Resolves only before the deadline. */
  async claim(command: Txn | Batch, { rowKey, fingerprint }: KeyedCall, deadlineMs: number): Promise<void> {
    // The user may correct such requests, and send them with the same key.
    if (command.kind === 'batch' && command.operations.length === 0) return;
    const problem = command.kind === 'txn' ? txnProblem(command, this.#options) : null;
    if (problem !== null) throw problem;
    const { clock } = this.#options;
    const attempts = new Attempts(clock, deadlineMs - clock.monotonicMs(), FIRST_PAUSE_MS, LAST_PAUSE_MS);
    for (;;) {
      const isClaimed = await this.#attempt({ recordKey: rowKey.bytes, fingerprint }, attempts.leftMs);
      if (attempts.areOver) break;
      if (isClaimed) return;
      await attempts.pause();
    }
    const text = 'the Idempotency-Key could not be stored in time, so this attempt was not executed';
    throw new CairnError('unavailable', `${text}; send the request again with the same key`);
  }

  /** False if no leader has answered. */
  async #attempt(claim: Claim, leftMs: number): Promise<boolean> {
    const { calls, clock } = this.#options;
    const untilMs = clock.monotonicMs() + Math.min(leftMs, ATTEMPT_MS);
    try {
      await calls.ask(this.#partitionOf(claim), CLAIM, claim, (each) => this.answer(each), untilMs);
      return true;
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
      // A leader of an earlier version has no claims. The record still makes the request count once.
      if (error.code === 'not_implemented') return true;
      if (error.code === 'unavailable' || error.extra?.['outcome'] === 'unknown') return false;
      throw error;
    }
  }

  /** On the leader of the claim's partition. */
  answer(claim: Claim): Promise<null> {
    const rowKey = systemKey(Buffer.concat([ROW_PREFIX, claim.recordKey]));
    const retry: KeyedCall = { by: 'key', name: '', rowKey, fingerprint: claim.fingerprint };
    const batch: Batch = { kind: 'batch', operations: [], retry };
    return new Promise((resolve, reject) => {
      const done: Done = (outcome) => (outcome instanceof CairnError ? reject(outcome) : resolve(null));
      const refusal = this.#options.writer.write(this.#partitionOf(claim), batch, done);
      if (refusal !== null) reject(refusal);
    });
  }

  #partitionOf({ recordKey }: Claim): number {
    return systemKey(recordKey).hash % this.#options.partitionCount;
  }
}
