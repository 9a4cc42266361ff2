import { spawn } from 'node:child_process';
import { readlinkSync } from 'node:fs';
import { obstacleOf, run, sleep } from './system.ts';

/** A network namespace that stands for one machine. It ends with the sandbox. */
export interface HostNamespace {
  readonly address: string;
  /** The beginning of a command line that runs the rest in the namespace, as the same process. */
  readonly enter: readonly [string, ...string[]];
}

/** Makes a bridge on which this process has the address. */
export async function addBridge(name: string, address: string): Promise<void> {
  await run('ip', 'link', 'add', name, 'type', 'bridge');
  await run('ip', 'address', 'add', `${address}/24`, 'dev', name);
  await run('ip', 'link', 'set', name, 'up');
}

/** Makes a namespace whose device `eth0` has the address and leads to the bridge. */
export async function addHost(bridge: string, address: string): Promise<HostNamespace> {
  const own = readlinkSync('/proc/self/ns/net');
  const holder = spawn('unshare', ['--net', 'sleep', 'infinity'], { stdio: 'ignore' });
  while (readlinkSync(`/proc/${holder.pid}/ns/net`) === own) await sleep(5);
  const [outer, pid] = [`v${holder.pid}`, String(holder.pid)];
  await run('ip', 'link', 'add', outer, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', pid);
  await run('ip', 'link', 'set', outer, 'master', bridge, 'up');
  const enter = ['nsenter', `--net=/proc/${pid}/ns/net`] as const;
  await run(...enter, 'ip', 'link', 'set', 'lo', 'up');
  await run(...enter, 'ip', 'address', 'add', `${address}/24`, 'dev', 'eth0');
  await run(...enter, 'ip', 'link', 'set', 'eth0', 'up');
  return { address, enter };
}

/** Why the kernel cannot delay packets; null if it can. */
export async function findNetemObstacle(): Promise<string | null> {
  await run('ip', 'link', 'add', 'try0', 'type', 'veth', 'peer', 'name', 'try1');
  const obstacle = await obstacleOf('tc', 'qdisc', 'add', 'dev', 'try0', 'root', 'netem', 'delay', '1ms');
  await run('ip', 'link', 'delete', 'try0');
  return obstacle?.split(': ').at(-1) ?? null;
}
