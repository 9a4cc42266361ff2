// The fault `rewind`: all data directories of the source are put back to an older copy. The source can't
// know that, and takes new writes. Its mirrors and its backup may have changes that it has lost.

import { Prng } from '../../prng.ts';
import type { PlannedFault } from '../fault-plan.ts';
import type { MirrorWorld } from './mirror-world.ts';

const LONGEST_DOWN_MS = 300;
/** The mirrors stay cut off for up to this time, so that the source gets past their watermarks. */
const LONGEST_CUT_MS = 2000;
/** See `outlastToken`. */
const TOKEN_MS = 3000;

/** Copies the directories now, and puts them back after `durationMs` or later. */
export async function rewind(world: MirrorWorld, { dice, durationMs }: PlannedFault): Promise<void> {
  const { source, scheduler, reached } = world;
  const prng = new Prng(dice);
  const isStopped = prng.chance(0.5);
  const isCluster = source.cluster.hosts.length > 1;
  if (isStopped) source.kill('exit');
  const putBack = source.copyDirectories(prng);
  if (isStopped) await source.start();
  await scheduler.sleep(durationMs);
  if (isCluster && !isStopped) await outlastToken(world);
  // The checkers need the rows of each committed transaction, and nobody resolves the intents of the lost branch.
  await world.insist('the source has no intent', async () => (source.hasIntents ? null : true));
  source.kill('exit');
  world.rewinding();
  putBack();
  reached.count(
    `rewinds of ${isCluster ? 'a cluster' : 'a single node'} to a ${isStopped ? 'stopped' : 'running'} copy`,
  );
  world.cutLink();
  await scheduler.sleep(prng.unit() * LONGEST_DOWN_MS);
  await source.start();
  await scheduler.sleep(prng.pick([0, prng.unit() * LONGEST_CUT_MS]));
  world.healLink();
}

/**
 * If the source is rewound to snapshots of several running nodes, a mirror detects that only if it has followed for a
 * few more seconds.
 */
async function outlastToken(world: MirrorWorld): Promise<void> {
  await world.meet(world.mirrors);
  await world.scheduler.sleep(TOKEN_MS);
  await world.meet(world.mirrors);
}
