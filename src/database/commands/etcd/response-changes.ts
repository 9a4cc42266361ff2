import type { DeleteRangeResponse, TxnResponse } from '../../../encoding/codec/etcd-messages.ts';

/** Whether the write with this response has changed anything. A write other than a Txn or a DeleteRange always has. */
export function hasEtcdChanges({ responses, deleted }: Partial<TxnResponse & DeleteRangeResponse>): boolean {
  if (responses === undefined) return deleted !== 0;
  return responses.some(({ responsePut, responseDeleteRange, responseTxn }) => {
    const response = responsePut ?? responseDeleteRange ?? responseTxn;
    return response ? hasEtcdChanges(response) : false;
  });
}
