// Prepares the machine on which the nodes are emulated, and restores it afterwards, also after Ctrl-C.
import fs from 'node:fs';
import { compiled } from '../../runner/c-program.ts';
import { Child, isInstalled, stopAll } from '../../runner/child.ts';
import { Unavailable } from '../../runner/row.ts';
import { sum } from '../../runner/statistics.ts';
import { CpuGroups } from './cpu-groups.ts';

/** Arguments of `chrt`. Under this policy the receiver of a packet does not preempt the sender, as between machines. */
export const BATCH_POLICY = ['--batch', '0'];
const STEAL_COLUMN = 8;

export interface Host {
  readonly groups: CpuGroups;
  /** The two cores on which the nodes run. */
  readonly cores: readonly number[];
}

export async function withHost(work: (host: Host) => Promise<void>): Promise<void> {
  if (process.platform !== 'linux') throw new Unavailable('the emulation uses cgroups, which only Linux has');
  for (const tool of ['chrt', 'taskset']) {
    if (!isInstalled(tool)) throw new Unavailable(`${tool} of util-linux is not installed`);
  }
  const host = { cores: firstTwoCores(), groups: new CpuGroups() };
  compiled('routed-load');
  const restore = (): void => {
    void stopAll();
    host.groups.removeAll();
  };
  process.once('exit', restore);
  try {
    keepCoresAwake(host);
    await work(host);
  } finally {
    process.off('exit', restore);
    restore();
  }
}

/** The time for which the hypervisor has kept these cores from running. /proc/stat counts in ticks of 10 ms. */
export function stolenMs({ cores }: Host): number {
  const lines = fs
    .readFileSync('/proc/stat', 'utf8')
    .split('\n')
    .map((line) => line.split(' '));
  return sum(cores.map((core) => 10 * Number(lines.find(([name]) => name === `cpu${core}`)![STEAL_COLUMN])));
}

function firstTwoCores(): number[] {
  const found = /^Cpus_allowed_list:\s+(\d+)([-,])(\d+)/m.exec(fs.readFileSync('/proc/self/status', 'utf8'));
  if (found === null) throw new Unavailable('the emulation needs two cores');
  const [, first, separator, next] = found;
  return [Number(first), separator === '-' ? Number(first) + 1 : Number(next)];
}

/** A virtual core wakes slowly from sleep, which would cost the smallest cluster a fifth of its rate. */
function keepCoresAwake({ cores, groups }: Host): void {
  for (const core of cores) {
    const loop = new Child('idle loop', 'taskset', ['-c', String(core), 'sh', '-c', 'while kill -0 $PPID; do :; done']);
    groups.runOnlyWhenIdle(loop.pid);
  }
}
