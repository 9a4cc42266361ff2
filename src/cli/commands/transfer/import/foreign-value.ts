/** etcd and Consul store bytes without a content type, and print them in base64. */
import type { BatchOperation } from '../../../../client/index.js';
import { fromBase64 } from '../../../../codec/base64.js';
import { jsonProblem } from '../../../../codec/json-scan.js';
import { UsageError } from '../../../exit-code.js';
import { excerpt, stringOf } from './json-members.js';

/** The value is JSON if its bytes are JSON. */
export function foreignPut(key: string | Uint8Array, bytes: Buffer): BatchOperation {
  const isJson = bytes.length > 0 && jsonProblem(bytes, 0, bytes.length) === null;
  return { put: key, bytes, contentType: isJson ? 'application/json' : 'application/octet-stream' };
}

export function base64Member(members: ReadonlyMap<string, Buffer>, name: string): Buffer {
  const text = stringOf(members.get(name));
  const bytes = text === null ? null : fromBase64(text);
  if (bytes !== null) return bytes;
  throw new UsageError(`expected base64 in "${name}", found ${excerpt(members.get(name))}`);
}
