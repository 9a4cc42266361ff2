import { CairnError } from '../../base/errors.js';
import { decodePeerMessage, peerWire } from '../../codec/peer-protocol.js';
import { NOTHING, type Rpc } from '../../peers/rpc.js';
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

  /** Rejects with `idempotency_key_reused` if another request has the key. */
  async claim(command: Txn | Batch, { rowKey, fingerprint }: KeyedCall, deadlineMs: number): Promise<void> {
    // The user may correct such a request, and send it with the same key.
    const problem = command.kind === 'txn' ? txnProblem(command, this.#options) : null;
    if (problem !== null) throw problem;
    const claim = { recordKey: rowKey.bytes, fingerprint };
    try {
      await this.#options.calls.ask(this.#partitionOf(claim), CLAIM, claim, (each) => this.answer(each), deadlineMs);
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
      // A leader of an earlier version has no claims. The record still makes the request count once.
      if (error.code === 'not_implemented') return;
      if (error.extra?.['outcome'] !== 'unknown') throw error;
      const text = 'the Idempotency-Key could not be stored in time, and nothing was executed; retry';
      throw new CairnError('unavailable', text, { cause: error });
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
