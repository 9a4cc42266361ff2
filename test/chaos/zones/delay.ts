import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { findNetemObstacle } from '../host-namespace.ts';
import { run } from '../system.ts';
import { bridgeOf, otherZones, subnetOf, ZONES, type Geography } from './geography.ts';

const PROCESS = fileURLToPath(new URL('./delay-process.ts', import.meta.url));
const DEVICE = 'delay0';
const ROUTING_TABLE = '100';
const RULE_PRIORITY = '20';
/** Enough that no queue drops a packet of a snapshot. */
const QUEUE_PACKETS = '10000';
/**
 * Makes the open /dev/net/tun on the standard input a device: TUNSETIFF with IFF_TUN and IFF_NO_PI.
 * Node.js has no ioctl.
 */
const ATTACH = `ioctl(STDIN, 0x400454ca, $request = pack("Z16 s x22", "${DEVICE}", 0x1001)) or die "TUNSETIFF: $!"`;

/** A shell command that succeeds where packets can be delayed in one of the two ways. */
export const DELAY_NEEDS = `{ tc qdisc add dev v9 root netem delay 1ms || perl -e '${ATTACH}' <>/dev/net/tun; }`;

/** Delays each packet between two zones by half of their round trip. Returns how, for people. */
export async function delayPackets(geography: Geography): Promise<string> {
  const obstacle = await findNetemObstacle();
  if (obstacle === null) {
    await delayByNetem(geography);
    return 'packets are delayed by netem';
  }
  await delayByProcess(geography);
  return `packets are delayed by a process behind a TUN device, as the kernel has no netem (${obstacle})`;
}

/** The bridge of each zone gets one queue for each zone that packets come from. */
async function delayByNetem(geography: Geography): Promise<void> {
  for (const to of ZONES) {
    const add = (kind: string, rest: string): Promise<string> =>
      run('tc', kind, 'add', 'dev', bridgeOf(to), ...rest.split(' '));
    await add('qdisc', 'root handle 1: htb');
    for (const [i, from] of otherZones(to).entries()) {
      const queue = `1:${i + 1}`;
      await add('class', `parent 1: classid ${queue} htb rate 10gbit quantum 65536`);
      await add('qdisc', `parent ${queue} netem delay ${geography.roundTripMs(from, to) / 2}ms limit ${QUEUE_PACKETS}`);
      await add('filter', `parent 1: protocol ip u32 match ip src ${subnetOf(from)}.0/24 flowid ${queue}`);
    }
  }
}

/** The router sends all that it forwards into a TUN device, and routes it when it comes back. */
async function delayByProcess(geography: Geography): Promise<void> {
  const device = openSync('/dev/net/tun', 'r+');
  const { status, stderr } = spawnSync('perl', ['-e', ATTACH], { stdio: [device, 'ignore', 'pipe'] });
  if (status !== 0) throw new Error(`expected a TUN device, found: ${String(stderr)}`);
  await run('ip', 'link', 'set', DEVICE, 'txqueuelen', QUEUE_PACKETS, 'up');
  await run('ip', 'route', 'add', 'default', 'dev', DEVICE, 'table', ROUTING_TABLE);
  for (const zone of ZONES) {
    await run('ip', 'rule', 'add', 'priority', RULE_PRIORITY, 'iif', bridgeOf(zone), 'lookup', ROUTING_TABLE);
  }
  const delays = ZONES.flatMap((from) =>
    otherZones(from).map((to) => [`${subnetOf(from)}>${subnetOf(to)}`, geography.roundTripMs(from, to) / 2]),
  );
  const child = spawn(process.execPath, [PROCESS, JSON.stringify(delays)], { stdio: [device, 'pipe', 'inherit'] });
  closeSync(device);
  await once(child.stdout!, 'data');
}
