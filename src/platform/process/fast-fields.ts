// V8 fixes the size of a class's instances at the seventh construction. If a full garbage collection has just freed the
// earlier instances, it leaves no room for fields. From then on, each instance with more than a dozen fields becomes a
// hash table, because V8 takes private fields for the keys of a map. That happens to the cursors of compactions, where
// it costs a fifth of the thread's time, and can happen to connections and watches.

import { setFlagsFromString } from 'node:v8';

/** The largest class has about 40 fields. */
const MAX_FAST_FIELDS = 64;

/** Applies to all threads of the process. */
export function keepFieldsFast(): void {
  setFlagsFromString(`--fast-properties-soft-limit=${MAX_FAST_FIELDS}`);
}
