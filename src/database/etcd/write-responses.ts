// A small Txn can return 16 MiB, and the size is known only when the leader evaluates the Txn. Waiting for memory is
// too late then. So a write states how large its response may be, and the leader rejects a write that needs more. The
// node then waits for a larger share of its budget, and sends the write again (rule memory-is-budgeted).

import { errorOrThrow } from '../../base/errors.ts';
import type { HasHeader } from '../../encoding/codec/etcd-messages.ts';
import { encodeEtcd } from '../../encoding/codec/etcd-protocol.ts';
import type { SharedBytes } from '../../ports/grpc.ts';
import { SMALL_MESSAGE_BYTES, type MemoryBudget, type MemoryWait } from '../../ports/memory-budget.ts';
import { MAX_TXN_RESPONSE_BYTES } from '../commands/etcd/txn-run.ts';
import { MAX_RESPONSE_WAIT_MS } from './range-output.ts';

/** The leader stops at the first key that exceeds the limit, so the next attempt allows several times as much. */
const GROWTH = 8;
/** The keys exist as objects and encoded. */
const COPIES = 2;

/** The receiver must release `encoded`, which a large response has instead of its other fields. They are in `decoded`. */
export async function writeWithinBudget(
  name: 'PutResponse' | 'DeleteRangeResponse' | 'TxnResponse',
  memory: MemoryBudget,
  caller: MemoryWait['caller'],
  write: (maxResponseBytes: number) => Promise<HasHeader>,
): Promise<HasHeader & { readonly encoded?: SharedBytes; readonly decoded?: HasHeader }> {
  const share = memory.share('response');
  for (let maxBytes = SMALL_MESSAGE_BYTES; ;) {
    try {
      const response = await write(maxBytes);
      if (share.bytes === 0) return response;
      const { header, ...fields } = response;
      const chunk = encodeEtcd(name, fields);
      share.resize(chunk.buffer.byteLength);
      return { header, decoded: response, encoded: { chunks: [chunk], release: () => share.release() } };
    } catch (error) {
      share.release();
      const neededBytes = errorOrThrow(error).extra?.['responseBytes'];
      if (typeof neededBytes !== 'number') throw error;
      maxBytes = Math.min(GROWTH * neededBytes, MAX_TXN_RESPONSE_BYTES);
    }
    await share.grow(COPIES * maxBytes, { caller, maxWaitMs: MAX_RESPONSE_WAIT_MS });
  }
}
