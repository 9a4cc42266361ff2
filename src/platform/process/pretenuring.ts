// If most objects from one place in the code survive a minor collection, V8 allocates all later objects from that place
// in the old generation. The objects of a request survive while it waits, as it does for the disk after a start. From
// then on, such objects keep every finished request alive until a full collection. That takes a quarter of the time of
// a Range at the etcd port. A node's lasting data lies outside of the heap, so it gains little from that optimization.

import { setFlagsFromString } from 'node:v8';

/** Applies to all threads of the process. */
export function disablePretenuring(): void {
  setFlagsFromString('--no-allocation-site-pretenuring');
}
