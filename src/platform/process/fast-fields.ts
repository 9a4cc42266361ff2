// V8 fixes the size of a class's instances at the seventh construction. If a full garbage collection has just freed the
// earlier instances, it leaves no room for fields. From then on, each instance with more than a dozen fields becomes a
// hash table, because V8 takes private fields for the keys of a map. That happens to the cursors of compactions, where
// it costs a fifth of the thread's time, and can happen to connections and watches.

import { setFlagsFromString } from 'node:v8';

/** The largest class has about 40 fields. */
const MAX_FAST_FIELDS = 64;

/** V8 11, which Node.js 20 has, lacks the flag. */
export const CAN_KEEP_FIELDS_FAST: boolean = Number.parseInt(process.versions.v8, 10) >= 12;

/** Applies to all threads of the process. */
export function keepFieldsFast(): void {
  if (CAN_KEEP_FIELDS_FAST) setFlagsFromString(`--fast-properties-soft-limit=${MAX_FAST_FIELDS}`);
}
