import { NO_BYTES } from '../../base/bytes.ts';
import { decodePeerMessage, peerWire } from '../../encoding/codec/peer-protocol.ts';
import type { VersionPage, VersionRange } from '../../storage/engine/damage/version-page.ts';
import type { Rpc } from '../peers/rpc.ts';

export interface RepairRequest extends VersionRange {
  readonly groupId: number;
  /** The replica must have applied this index. */
  readonly minIndex: number;
}

export interface RepairPage extends VersionPage {
  /** The replica's applied index after it has read the page. */
  readonly appliedIndex: number;
}

export const REPAIR: Rpc<RepairRequest, RepairPage> = {
  number: peerWire.Rpc.REPAIR,
  request: {
    encode: ({ after, ...fields }) =>
      peerWire.RepairRequest.encode({ ...fields, afterKey: after.key, afterRevision: after.revision }).finish(),
    decode(bytes) {
      const request = decodePeerMessage(peerWire.RepairRequest, bytes);
      const { groupId, minIndex, afterKey, afterRevision, endKey, maxRevision, floor } = request;
      const after = { key: afterKey ?? NO_BYTES, revision: afterRevision };
      return { groupId, minIndex, after, endKey: endKey ?? NO_BYTES, maxRevision, floor };
    },
  },
  response: {
    encode: ({ last, ...fields }) =>
      peerWire.RepairPage.encode({ ...fields, lastKey: last?.key ?? null, lastRevision: last?.revision ?? 0 }).finish(),
    // The bytes are copied, because the repair uses them after the frame's memory has been reused.
    decode(bytes) {
      const page = decodePeerMessage(peerWire.RepairPage, new Uint8Array(bytes));
      const { chunk, floor, lastKey, lastRevision, appliedIndex } = page;
      const last = lastKey ? { key: lastKey, revision: lastRevision } : null;
      return { chunk: chunk ?? NO_BYTES, floor, last, appliedIndex };
    },
  },
};
