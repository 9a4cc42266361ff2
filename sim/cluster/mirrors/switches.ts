// An operator promotes the standby while faults continue, and later the former source again (rule
// planned-promotion-loses-nothing). The last promotion of a run may be forced (rule forced-promotion-keeps-its-mark).
// Or the source is rewound, after which the operator may try a planned promotion.

import assert from 'node:assert/strict';
import { errorOrThrow } from '../../../src/base/errors.ts';
import { Prng } from '../../prng.ts';
import type { PromotionJson } from '../../../src/base/promotion-json.ts';
import { KEEPS_ITS_MARK } from '../../checkers/mirrors/branches.ts';
import { InvariantViolation } from '../../checkers/invariant-violation.ts';
import { never } from '../../ports/scheduler.ts';
import type { PlannedFault } from '../fault-plan.ts';
import { cutPairs, restart } from '../faults/inflict.ts';
import type { Host } from '../host.ts';
import { Infliction, type MirrorFault } from './mirror-faults.ts';
import type { MirrorWorld } from './mirror-world.ts';
import { rewind } from './rewind.ts';
import type { Site } from './site.ts';

export type Switch = PlannedFault<'planned-promotion' | 'forced-promotion' | 'rewind'>;

/** The number of the first switch in the fault plan. */
const FIRST_NUMBER = 101;
const REWIND_NUMBER = 111;
/**
 * The maximum age of the copy to which the source is rewound. With the smallest age, a mirror may have none of the lost
 * changes.
 */
const COPY_AGES_MS = [20, 1000, 3000, 3000];
const POLL_MS = 100;
/** Faults last for a part of this time, and a promotion must end in the rest. */
const PROMOTION_MS = 60_000;
const FORCED_SHARE = 0.6;
/** The longest outage of the source when its standby is promoted by force. */
const LONGEST_LOSS_MS = 6000;
const ROWS_WITHIN_MS = 2000;
const EDGE_LAG_MS = 300;
/** With null the source keeps serving: the operator has forced the promotion by mistake. */
const LOSSES: readonly (MirrorFault | null)[] = ['source-outage', 'source-outage', 'link-cut', null];

/** Draws up to three switches in the first `durationMs` of a run. */
export function drawSwitches(prng: Prng, durationMs: number): Switch[] {
  const times = Array.from(
    { length: durationMs > 0 ? prng.pick([0, 1, 1, 2, 2, 3]) : 0 },
    () => prng.unit() * durationMs,
  );
  return times
    .sort((a, b) => a - b)
    .map((atMs, i): Switch => {
      const drawn = { number: FIRST_NUMBER + i, atMs, dice: prng.uint32() };
      return i === times.length - 1 && prng.chance(FORCED_SHARE)
        ? { ...drawn, fault: 'forced-promotion', durationMs: prng.unit() * LONGEST_LOSS_MS }
        : { ...drawn, fault: 'planned-promotion', durationMs: 0 };
    });
}

/** Adds a rewind in the first `durationMs`. The promotions are all planned then, and at most one comes after it. */
export function withRewind(switches: readonly Switch[], prng: Prng, durationMs: number): Switch[] {
  const atMs = (0.25 + 0.5 * prng.unit()) * durationMs;
  const ageMs = prng.unit() * prng.pick(COPY_AGES_MS);
  const planned = switches.map((each): Switch => ({ ...each, fault: 'planned-promotion', durationMs: 0 }));
  const after = planned.filter((each) => each.atMs >= atMs).slice(0, 1);
  return [
    ...planned.filter((each) => each.atMs < atMs),
    { number: REWIND_NUMBER, atMs, fault: 'rewind', durationMs: ageMs, dice: prng.uint32() },
    // The standby may not have contacted the rewound source by then.
    ...after.map((each) => ({ ...each, atMs })),
  ];
}

/** Each switch begins at its time, or when the one before has ended. */
export async function switchOver(world: MirrorWorld, switches: readonly Switch[]): Promise<void> {
  const { scheduler } = world;
  const beganMs = scheduler.nowMs;
  for (const planned of switches) {
    await scheduler.sleep(Math.max(0, beganMs + planned.atMs - scheduler.nowMs));
    world.mayLoseWrites ||= planned.fault !== 'planned-promotion';
    if (planned.fault === 'rewind') await rewind(world, planned);
    else if (planned.fault === 'forced-promotion') await loseSource(world, planned);
    else await promote(world, false);
  }
}

async function loseSource(world: MirrorWorld, planned: Switch): Promise<void> {
  const { scheduler } = world;
  const prng = new Prng(planned.dice);
  const begun: Promise<unknown>[] = [];
  const inflict = (fault: MirrorFault, durationMs: number): void =>
    void begun.push(new Infliction(world, { ...planned, atMs: 0, fault, durationMs, dice: prng.uint32() }).run());
  if (prng.chance(0.25)) {
    begun.push(askOnce(world, false));
    await scheduler.sleep(prng.unit() * prng.pick([100, 1000]));
  }
  // An edge can continue only if it is not ahead of the standby.
  if (prng.chance(0.5)) {
    begun.push(cutOffEdge(world, planned.durationMs + EDGE_LAG_MS));
    await scheduler.sleep(EDGE_LAG_MS);
  }
  const follower = prng.chance(0.6) ? await stallBeforeMark(world) : undefined;
  if (follower?.isDown === false) {
    const { cluster } = world.mirror;
    cluster.kill(follower, prng.pick(['exit', 'power-loss'] as const));
    begun.push(scheduler.sleep(prng.unit() * 500).then(() => restart(cluster, follower)));
  }
  const loss = prng.pick(LOSSES);
  if (loss !== null) inflict(loss, planned.durationMs);
  await scheduler.sleep(prng.unit() * prng.pick([5, 500]));
  await Promise.all([promote(world, true), ...begun]);
}

async function cutOffEdge({ edge, source, scheduler }: MirrorWorld, durationMs: number): Promise<void> {
  const heal = cutPairs(source.cluster, source.cluster.names, edge?.cluster.names ?? []);
  await scheduler.sleep(durationMs);
  heal();
}

/**
 * A watermark is stored within a millisecond of its rows, and a random crash would rarely hit that gap. So this stalls
 * the `SourceReplicator` when its next rows are committed. Resolves with its host, which the caller must kill.
 */
async function stallBeforeMark({ mirror, scheduler }: MirrorWorld): Promise<Host | undefined> {
  const host = mirror.metaLeader;
  if (host === undefined) return undefined;
  const { partitions } = host.running!.node.mirror;
  const apply = partitions.apply.bind(partitions);
  await new Promise<void>((resolve) => {
    scheduler.schedule(ROWS_WITHIN_MS, resolve);
    partitions.apply = async (...args) => {
      if ((await apply(...args)).length === 0) return [];
      scheduler.schedule(0, resolve);
      return never();
    };
  });
  return host;
}

/** Repeats the call until it succeeds. A forced promotion may find that a planned promotion has completed meanwhile. */
async function promote(world: MirrorWorld, force: boolean): Promise<void> {
  const { scheduler, reached, mirror } = world;
  const isRewound = world.rewind !== null;
  // Only the rewound source itself can tell an edge that it has lost changes.
  if (isRewound && world.edge !== null) await world.meet([world.edge]);
  const endMs = scheduler.nowMs + PROMOTION_MS;
  let answer = await askOnce(world, force);
  while (typeof answer === 'string') {
    if (isRewound && mirror.hasDiverged) return reached.count('promotions refused after a rewind');
    assert.ok(scheduler.nowMs < endMs, `liveness: no promotion within ${PROMOTION_MS} ms: ${answer}`);
    await scheduler.sleep(POLL_MS);
    answer = await askOnce(world, force);
  }
  const { forced, revision } = answer;
  if (forced && revision < mirror.mark) {
    throw new InvariantViolation(KEEPS_ITS_MARK, `the promotion is @${revision}, below the mark ${mirror.mark}`);
  }
  // At most one disk of a cluster loses data in these runs.
  if (answer.inexactPartitions !== undefined) {
    throw new InvariantViolation(KEEPS_ITS_MARK, `the partitions ${answer.inexactPartitions.join(', ')} are inexact`);
  }
  world.promoted(answer);
  reached.count(`${forced ? 'forced' : 'planned'} promotions${world.source === world.a ? ' back' : ''}`);
  if (forced && mirror.committedRows().some((row) => row.revision > revision && row.revision < answer.firstRevision)) {
    reached.count('forced promotions with rows above the mark');
  }
}

/** Resolves when no node executes the call any more, with its answer or with the reason why it has none. */
async function askOnce(
  { mirror, prng, scheduler, reached }: MirrorWorld,
  force: boolean,
): Promise<PromotionJson | string> {
  const { running } = prng.pick(mirror.cluster.hosts);
  if (running === null || running.machine.events.isPaused) return 'the node is away';
  const { node, machine } = running;
  const asking = machine.events
    .run(() => node.mirror.promote({ force }))
    .catch((error: unknown) => (machine.disk.isOff ? null : errorOrThrow(error).message));
  while (!running.hasEnded) {
    const answer = await Promise.race([asking, scheduler.sleep(POLL_MS)]);
    if (answer) return answer;
  }
  reached.count('promotions asked again after a crash');
  return 'the node has crashed';
}

/**
 * Checks the mirrors after a forced promotion or a rewind, when each follows or has diverged. The answers of those
 * that follow are checked as all others are.
 */
export async function checkDiverged(world: MirrorWorld): Promise<void> {
  const { fork, source, reached } = world;
  for (const site of world.rewind === null ? [] : world.mirrors) {
    reached.count(`mirrors that ${site.hasDiverged ? 'diverged' : 'went on'} after a rewind`);
    if (site.hasDiverged) await checkTakesNoWrites(world, site);
  }
  if (fork === null) return;
  const { ancestors } = source.node.mirror.role.state.history!;
  for (const site of world.mirrors) {
    const what = site === world.edge ? 'edges' : 'old sources';
    reached.count(`${what} that ${site.hasDiverged ? 'diverged' : 'went on'} after a forced promotion`);
    if (!site.hasDiverged) continue;
    const isContinued = ancestors.some(({ id }) => id === site.node.mirror.role.state.history!.id);
    if (isContinued && Math.max(site.mark, site.highestRow) <= fork.mark) {
      throw new InvariantViolation(KEEPS_ITS_MARK, `${site.name} has diverged with nothing above ${fork.mark}`);
    }
    if (site !== world.edge && site.highestRow > fork.mark) reached.count('forced promotions that lost writes');
    await checkTakesNoWrites(world, site);
  }
}

async function checkTakesNoWrites(world: MirrorWorld, site: Site): Promise<void> {
  // Each write goes to any node.
  const writes = ['a/0', 'a/1', 'a/2', 'c/0', 'c/1', 'c/2'].map((key) =>
    world.writers.write(site, 'single', [{ key, value: '0' }]),
  );
  if ((await world.run(Promise.all(writes))).some((answer) => answer !== null)) {
    throw new InvariantViolation(KEEPS_ITS_MARK, `${site.name} has diverged, and still takes writes`);
  }
}
