import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

export type CollectGarbage = (options?: { readonly type: 'minor' }) => void;

/**
 * Returns V8's `gc`. Node.js does not promise that a flag works when it is set after the start. If
 * this flag has no effect, the result does nothing, and V8 collects when it sees fit.
 */
export function garbageCollector(): CollectGarbage {
  setFlagsFromString('--expose-gc');
  return (runInNewContext('globalThis.gc') as CollectGarbage | undefined) ?? (() => undefined);
}
