import { decodeError } from '../../../src/encoding/codec/client-protocol.js';
import { peerWire } from '../../../src/encoding/codec/peer-protocol.js';
import type { Rpc, WireResponse } from '../../../src/replication/peers/rpc.js';

/** What the node that asked gets of it. */
export function answerOf<Answer>(rpc: Rpc<unknown, Answer>, { body, status }: WireResponse): Answer {
  if (status === peerWire.AnswerStatus.FAILED) throw decodeError(body);
  return rpc.response.decode(body);
}
