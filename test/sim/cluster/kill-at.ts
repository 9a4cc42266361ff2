import type { Host } from '../../../sim/cluster/host.ts';
import type { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { watchFailpoints, type Failpoint } from '../../../src/base/failpoints.ts';

/** Ends the process when it reaches this failpoint. */
export function killAt(failpoint: Failpoint, world: StagedCluster, host: Host, end: 'exit' | 'power-loss'): void {
  watchFailpoints({
    takes: () => false,
    passed: (passed) => {
      if (passed !== failpoint) return;
      watchFailpoints(null);
      world.scheduler.schedule(0, () => world.cluster.kill(host, end));
    },
  });
}
