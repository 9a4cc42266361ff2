// Decides whether this node is slow. A fixed threshold cannot tell a failing disk from a cheap disk or a busy cluster,
// so the node compares itself with its peers. The comparison is biased against alarms: it sets this node's sustained
// latency against the peers' peaks. The verdict has hysteresis in both latency and time, so that leaders do not flap.

import { RESOURCES, type Latencies, type Resource, type SlowCause, type Slowness } from '../../../base/slowness.ts';

/** Lower latencies never make a node slow. */
export const MIN_SLOW_MS: Latencies = { cpu: 25, log: 50, tables: 50, network: 100 };
export const SLOW_RATIO = 4;
/** A slow node recovers only when its latency is below this share of the latency that made it slow. */
const RECOVERY_SHARE = 0.5;
/** If a fault hits all nodes, an idle peer notices and reports it within this many further measurements. */
const CONFIRMATIONS = 5;
/** How long a node must be healthy before it leads again. Each relapse doubles the time. */
export const MIN_RECOVERY_MS = 30_000;
const MAX_RECOVERY_MS = 8 * 60_000;
/** A node that becomes slow within this time after its recovery has relapsed. */
const RELAPSE_MS = 10 * 60_000;
/**
 * A node counts as recovering after this long without symptoms. Each interrupted recovery doubles the time. Otherwise a
 * load that makes every leader slow would pass the groups from one recovering node to the next, every few seconds.
 */
const MIN_QUIET_MS = 2000;

export interface Measurement {
  readonly sustained: Latencies;
  readonly peaks: Latencies;
  readonly isDiskFull: boolean;
}

export class Verdict {
  slowness: Slowness | null = null;
  recoveryMs: number = MIN_RECOVERY_MS;
  #quietMs = MIN_QUIET_MS;
  #confirmations = 0;
  #lastSymptomMs = 0;
  #recoveredMs = -Infinity;

  /** `peers` has the peak latencies of the peers that respond. A node that is alone has no leaderships to win back. */
  update(own: Measurement, peers: readonly Latencies[], nowMs: number, isAlone = false): void {
    const wasRecovering = this.slowness?.isRecovering === true;
    const cause = own.isDiskFull ? 'disk_full' : RESOURCES.find((resource) => isOutlier(resource, own, peers));
    // One fast operation of an erratic disk does not restart the count.
    if (cause === undefined) this.#confirmations = Math.max(0, this.#confirmations - 1);
    else this.#confirmations = Math.min(CONFIRMATIONS, this.#confirmations + 1);
    if (cause !== undefined && this.#confirmations >= CONFIRMATIONS) this.#markSlow(cause, nowMs);
    if (this.slowness === null) return;
    if (persists(this.slowness.cause, own, peers)) this.#lastSymptomMs = nowMs;
    const healthyMs = nowMs - this.#lastSymptomMs;
    if (wasRecovering && healthyMs === 0) this.#quietMs = Math.min(2 * this.#quietMs, this.recoveryMs);
    if (healthyMs < (isAlone ? MIN_QUIET_MS : this.recoveryMs)) {
      this.slowness = { cause: this.slowness.cause, isRecovering: healthyMs >= this.#quietMs };
    } else {
      this.slowness = null;
      this.#recoveredMs = nowMs;
    }
  }

  #markSlow(cause: SlowCause, nowMs: number): void {
    if (this.slowness === null) {
      // Some faults show only under the load of a leader.
      const isRelapse = nowMs - this.#recoveredMs < RELAPSE_MS;
      this.recoveryMs = isRelapse ? Math.min(2 * this.recoveryMs, MAX_RECOVERY_MS) : MIN_RECOVERY_MS;
      if (!isRelapse) this.#quietMs = MIN_QUIET_MS;
    }
    if (this.slowness?.isRecovering !== false) this.slowness = { cause, isRecovering: false };
    this.#lastSymptomMs = nowMs;
  }
}

export function isMuchSlower(resource: Resource, latencyMs: number, other: Latencies): boolean {
  return latencyMs >= Math.max(MIN_SLOW_MS[resource], SLOW_RATIO * other[resource]);
}

/** With only one faster peer, every commit would still wait for a slow node. */
function isOutlier(resource: Resource, { sustained }: Measurement, peers: readonly Latencies[]): boolean {
  const faster = peers.filter((peer) => isMuchSlower(resource, sustained[resource], peer)).length;
  return faster >= 2 && 2 * faster > peers.length;
}

function persists(cause: SlowCause, { sustained, isDiskFull }: Measurement, peers: readonly Latencies[]): boolean {
  if (cause === 'disk_full') return isDiskFull;
  const faster = peers.filter((peer) => isMuchSlower(cause, sustained[cause] / RECOVERY_SHARE, peer)).length;
  return faster > 0 && 2 * faster >= peers.length;
}
