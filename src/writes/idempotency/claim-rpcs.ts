import { CairnError } from '../../base/errors.js';
import { decodePeerMessage, peerWire } from '../../codec/peer-protocol.js';
import { NOTHING, type Codec, type Rpc } from '../../peers/rpc.js';
import { FINGERPRINT_BYTES } from './idempotency-keys.js';

/** More than the longest names of a user and of an idempotency key. */
const MAX_RECORD_KEY_BYTES = 1024;

export interface Claim {
  readonly recordKey: Uint8Array;
  readonly fingerprint: Uint8Array;
  /** For FIND_RECORD: the partition of the request's key. */
  readonly partition?: number;
}

const QUESTION: Codec<Claim> = {
  encode: (claim) => peerWire.ClaimRequest.encode(claim).finish(),
  decode: (bytes) => {
    const { recordKey, fingerprint, partition } = decodePeerMessage(peerWire.ClaimRequest, bytes);
    if (recordKey.length > MAX_RECORD_KEY_BYTES || fingerprint.length !== FINGERPRINT_BYTES) {
      const found = `found ${recordKey.length} and ${fingerprint.length} bytes`;
      throw new CairnError('protocol_error', `expected the key of a record and a fingerprint, ${found}`);
    }
    return { recordKey, fingerprint: Uint8Array.from(fingerprint), partition };
  },
};

/** Claims the key for a transaction or batch. Fails with `idempotency_key_reused` if another request has it. */
export const CLAIM: Rpc<Claim, null> = { number: peerWire.Rpc.CLAIM, question: QUESTION, answer: NOTHING };

/** The same for a write of one key, from cluster version 6 on. */
export const WRITE_CLAIM: Rpc<Claim, null> = { number: peerWire.Rpc.WRITE_CLAIM, question: QUESTION, answer: NOTHING };

/** Fails with `idempotency_key_reused` unless the partition has the record of this very request. */
export const FIND_RECORD: Rpc<Claim, null> = { number: peerWire.Rpc.FIND_RECORD, question: QUESTION, answer: NOTHING };
