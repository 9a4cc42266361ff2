// Machines that start from one memory snapshot, as on AWS Lambda with SnapStart, share the state of OpenSSL's generator
// until it reseeds. They would draw the same session id, and a node would take the writes of one machine for retries of
// another. The ids of a lock's contenders must differ too. The clocks of such machines differ, so each id includes them.

import type { Clock } from '../ports/clock.ts';
import type { Random } from '../ports/random.ts';

export function cloneSafeRandom(random: Random, clock: Pick<Clock, 'wallMs' | 'monotonicMs'>): Random {
  return {
    uint32: () => random.uint32(),
    fill(target) {
      random.fill(target);
      const times = new Uint8Array(Float64Array.of(clock.monotonicMs(), clock.wallMs()).buffer);
      for (const [i, byte] of times.entries()) target[i % target.length]! ^= byte;
    },
  };
}
