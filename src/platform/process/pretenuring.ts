// If most objects from one place in the code survive a minor collection, V8 allocates all later objects from that place
// in the old generation. Some objects of each stream of `node:http2` get this treatment. They keep their finished call
// alive until a full collection, so the collector copies every call twice, and takes a quarter of the time of a Range.

import { setFlagsFromString } from 'node:v8';

/** Applies to all threads of the process. */
export function disablePretenuring(): void {
  setFlagsFromString('--no-allocation-site-pretenuring');
}
