import { decodeError } from '../../../src/encoding/codec/client-protocol.ts';
import { peerWire } from '../../../src/encoding/codec/peer-protocol.ts';
import type { Rpc, WireResponse } from '../../../src/replication/peers/rpc.ts';

/** What the node that asked gets of it. */
export function answerOf<Answer>(rpc: Rpc<unknown, Answer>, { body, status }: WireResponse): Answer {
  if (status === peerWire.AnswerStatus.FAILED) throw decodeError(body);
  return rpc.response.decode(body);
}
