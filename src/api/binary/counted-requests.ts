import type { Request } from '../../codec/client-protocol.js';
import { MAX_USER_KEY_BYTES } from '../../lsm/row-key.js';

/** The keys of a request, for its rate limit; 0 for one that no limit counts. */
export function countedKeys({ body, batch, multiGet, txn }: Request): number {
  switch (body) {
    case 'batch':
      return Math.max(1, batch?.operations?.length ?? 0);
    case 'multiGet':
      return Math.max(1, multiGet?.keys?.length ?? 0);
    case 'txn':
      return Math.max(1, (txn?.compare?.length ?? 0) + (txn?.success?.length ?? 0) + (txn?.failure?.length ?? 0));
    // They belong to a stream or to the connection.
    case 'rangeMore':
    case 'rangeStop':
    case 'ping':
    case 'clusterMap':
    case 'rights':
    case 'hello':
    case undefined:
      return 0;
    default:
      return 1;
  }
}

/** The key or range of a request, for the audit log. A request with several has none. */
export function auditedNames(request: Request): Readonly<Record<string, string>> {
  const { body, watch } = request;
  switch (body) {
    case 'get':
    case 'put':
    case 'delete':
    case 'patch':
    case 'versions':
      return { key: textOf(request[body]?.key) };
    case 'range':
      return rangeOf(request.range!);
    case 'watch':
      return watch?.ranges?.length === 1 ? rangeOf(watch.ranges[0]!) : {};
    default:
      return {};
  }
}

function rangeOf({
  startKey,
  endKey,
}: Partial<Record<'startKey' | 'endKey', Uint8Array | null>>): Record<string, string> {
  return { startKey: textOf(startKey), ...(endKey && { endKey: textOf(endKey) }) };
}

/** Cuts what is too long for a key: such a request is refused, and its line must not fill the audit log. */
export function textOf(key: Uint8Array | null | undefined): string {
  if (!key) return '';
  return Buffer.from(key.buffer, key.byteOffset, Math.min(key.length, MAX_USER_KEY_BYTES)).toString('utf8');
}
