// An operator promotes the standby while faults go on, and later the former source again (rule
// planned-promotion-loses-nothing).

import assert from 'node:assert/strict';
import { errorOrThrow } from '../../../../src/base/errors.js';
import type { Prng } from '../../../../src/base/prng.js';
import type { PromotionJson } from '../../../../src/base/promotion-json.js';
import type { PlannedFault } from '../fault-plan.js';
import type { MirrorWorld } from './mirror-world.js';

/** The switches have the numbers from here on in the plan. */
const FIRST_NUMBER = 101;
const POLL_MS = 100;
/** Faults last for a part of this time, and a promotion must end in the rest. */
const PROMOTION_MS = 60_000;

/** None to three, in the first `durationMs` of a run. */
export function drawSwitches(prng: Prng, durationMs: number): PlannedFault[] {
  const times = Array.from({ length: durationMs > 0 ? prng.below(4) : 0 }, () => prng.unit() * durationMs);
  return times
    .sort((a, b) => a - b)
    .map((atMs, i) => ({ number: FIRST_NUMBER + i, atMs, fault: 'planned-promotion', durationMs: 0, dice: 0 }));
}

/** Each switch begins at its time, or when the one before has ended. */
export async function switchOver(world: MirrorWorld, switches: readonly PlannedFault[]): Promise<void> {
  const { scheduler, reached } = world;
  const beganMs = scheduler.nowMs;
  for (const { atMs } of switches) {
    await scheduler.sleep(Math.max(0, beganMs + atMs - scheduler.nowMs));
    const endMs = scheduler.nowMs + PROMOTION_MS;
    let answer = await askOnce(world);
    while (typeof answer === 'string') {
      assert.ok(scheduler.nowMs < endMs, `liveness: no promotion within ${PROMOTION_MS} ms: ${answer}`);
      await scheduler.sleep(POLL_MS);
      answer = await askOnce(world);
    }
    world.promoted(answer);
    reached.count(world.source === world.a ? 'planned promotions back' : 'planned promotions');
  }
}

/** Resolves when no node executes the call any more, with its answer or with the reason why it has none. */
async function askOnce({ mirror, prng, scheduler, reached }: MirrorWorld): Promise<PromotionJson | string> {
  const { running } = prng.pick(mirror.cluster.hosts);
  if (running === null || running.machine.events.isPaused) return 'the node is away';
  const { node, machine } = running;
  const asking = machine.events
    .run(() => node.mirror.promote({ force: false }))
    .catch((error: unknown) => (machine.disk.isOff ? null : errorOrThrow(error).message));
  while (!machine.disk.isOff) {
    const answer = await Promise.race([asking, scheduler.sleep(POLL_MS)]);
    if (answer) return answer;
  }
  reached.count('promotions asked again after a crash');
  return 'the node has crashed';
}
