import { DEFAULT_LOG_WRITE_MS } from '../host.ts';
import { restart, type Inflict } from './inflict.ts';

/** A write with this duration never returns within a run. */
export const NEVER_MS = 1e9;

/** Writes to a log no longer return, without an error. Only a new process writes again. */
export const hangLog: Inflict = (cluster, prng) => {
  const leader = cluster.leaderOf(prng.below(cluster.groups));
  const host = prng.chance(0.7) && leader !== undefined ? leader : prng.pick([...cluster.hosts]);
  if (host.isDown || host.isOut) return null;
  host.logWriteMs = NEVER_MS;
  return async () => {
    host.logWriteMs = DEFAULT_LOG_WRITE_MS;
    if (host.isGone) return;
    if (!host.isDown) cluster.kill(host, 'exit');
    await restart(cluster, host);
  };
};
