// Tells `RequestDetails` what a call of the etcd port names, and what it has written.

import { CairnError } from '../../../base/errors.ts';
import { userKeyOf } from '../../../database/commands/etcd/layout.ts';
import { hasEtcdChanges } from '../../../database/commands/etcd/response-changes.ts';
import type { TxnRequest, TxnResponse } from '../../../encoding/codec/etcd-messages.ts';
import { clippedKey } from '../../observability/audited-writes.ts';
import type { RequestDetails } from '../../observability/request-details.ts';
import type { Method } from './method.ts';

export function noteRequest(details: RequestDetails, method: Method, request: object): void {
  const { key, startKey, endKey } = method.audited?.(request) ?? {};
  const keys = method.keys?.(request) ?? [];
  const { compare = [] } = request as Partial<TxnRequest>;
  // The response of a Txn does not say which of several comparisons was false.
  if (compare.length === 1) details.conflictKey = userKeyOf(compare[0]!.key);
  if (keys.length > 0) details.noteKeys(keys, (each) => each.key);
  else if (key !== undefined) details.key = key;
  else if (startKey !== undefined) noteSpan(details, startKey, endKey);
}

/** The watches of a stream share one call, so its prefix encloses all their keys. */
export function noteStreamRequest(details: RequestDetails, method: Method, request: object): void {
  const { key, startKey, endKey } = method.audited?.(request) ?? {};
  if (key !== undefined) noteSpan(details, key, `${key}\0`);
  else if (startKey !== undefined) noteSpan(details, startKey, endKey);
}

function noteSpan(details: RequestDetails, startKey: string, endKey: string | undefined): void {
  details.noteRange({ startKey: Buffer.from(startKey), endKey: endKey === undefined ? null : Buffer.from(endKey) });
}

/** Resolves with the response of `writing`. */
export async function observedWrite(
  details: RequestDetails,
  method: Method,
  request: object,
  writing: Promise<object>,
): Promise<object> {
  const { writes } = details;
  const written = writes === null ? [] : (method.keys?.(request) ?? []).filter(({ isWritten }) => isWritten);
  const end = writes?.begin(written.map(({ key }) => clippedKey(key)));
  try {
    const response: Partial<TxnResponse> & { readonly decoded?: TxnResponse } = await writing;
    const result = response.decoded ?? response;
    end?.(null);
    details.hasFailedComparison = method.label === 'txn' && result.succeeded === false;
    if (writes !== null && hasEtcdChanges(result)) writes.changed(result.header?.revision ?? 0);
    return response;
  } catch (error) {
    if (error instanceof CairnError) end?.(error);
    throw error;
  }
}
