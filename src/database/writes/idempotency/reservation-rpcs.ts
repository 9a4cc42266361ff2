import { CairnError } from '../../../base/errors.ts';
import { decodePeerMessage, peerWire } from '../../../encoding/codec/peer-protocol.ts';
import { NOTHING, type Codec, type Rpc } from '../../../replication/peers/rpc.ts';
import { FINGERPRINT_BYTES, MAX_RECORD_KEY_BYTES } from './idempotency-keys.ts';

export interface Reservation {
  readonly recordKey: Uint8Array;
  readonly fingerprint: Uint8Array;
  /** The partition of the request's key. Only FIND_RECORD has it. */
  readonly partition?: number;
}

const REQUEST: Codec<Reservation> = {
  encode: (reservation) => peerWire.ClaimRequest.encode(reservation).finish(),
  decode: (bytes) => {
    const { recordKey, fingerprint, partition } = decodePeerMessage(peerWire.ClaimRequest, bytes);
    if (recordKey.length > MAX_RECORD_KEY_BYTES || fingerprint.length !== FINGERPRINT_BYTES) {
      const found = `found ${recordKey.length} and ${fingerprint.length} bytes`;
      throw new CairnError(
        'protocol_error',
        'another node sent an invalid request to reserve an Idempotency-Key: ' +
          `its key or request hash has the wrong length; ${found}`,
      );
    }
    return { recordKey, fingerprint: Uint8Array.from(fingerprint), partition };
  },
};

/**
 * Reserves the key for a transaction or batch. Fails with `idempotency_key_reused` if another
 * request has it.
 */
export const CLAIM: Rpc<Reservation, null> = { number: peerWire.Rpc.CLAIM, request: REQUEST, response: NOTHING };

/** Reserves the key for a write of one key. */
export const WRITE_CLAIM: Rpc<Reservation, null> = { ...CLAIM, number: peerWire.Rpc.WRITE_CLAIM };

/** Fails with `idempotency_key_reused` unless the partition has the record of this very request. */
export const FIND_RECORD: Rpc<Reservation, null> = { ...CLAIM, number: peerWire.Rpc.FIND_RECORD };
