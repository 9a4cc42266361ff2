// Each zone is a subnet on a bridge of its own, and each machine is a network namespace on that
// bridge. The namespace of the sandbox is the router between the bridges. It delays the packets
// that it forwards, or drops them without a word, so the nodes' own TCP meets what it meets between
// real sites. This process runs on the router: it reaches every machine at once, also in a zone that
// is cut off.

import { writeFileSync } from 'node:fs';
import { addBridge, addHost, type HostNamespace } from '../host-namespace.ts';
import { run } from '../system.ts';
import { DELAY_NEEDS, delayPackets } from './delay.ts';
import { bridgeOf, otherZones, subnetOf, ZONES, type Geography, type Zone } from './geography.ts';

const ROUTER = 254;
/** The rules of a cut come before those of the delay. */
const CUT_PRIORITY = '10';

/** Shell commands that succeed in a sandbox in which this network can be built. */
export const NETWORK_NEEDS = ['ip rule add iif br9 blackhole', DELAY_NEEDS];

/** Works only inside of `runInside`, and ends with it. */
export class ZoneNetwork {
  /** How packets are delayed, for people. */
  readonly description: string;
  #hosts = 0;

  private constructor(description: string) {
    this.description = description;
  }

  static async build(geography: Geography): Promise<ZoneNetwork> {
    // These settings belong to the network namespace. A delayed packet comes in by another device
    // than the one that leads to its sender, which the reverse path filter would refuse.
    writeFileSync('/proc/sys/net/ipv4/ip_forward', '1');
    for (const devices of ['all', 'default']) writeFileSync(`/proc/sys/net/ipv4/conf/${devices}/rp_filter`, '0');
    await run('ip', 'link', 'set', 'lo', 'up');
    for (const zone of ZONES) await addBridge(bridgeOf(zone), `${subnetOf(zone)}.${ROUTER}`);
    return new ZoneNetwork(await delayPackets(geography));
  }

  async addHost(zone: Zone): Promise<HostNamespace> {
    const host = await addHost(bridgeOf(zone), `${subnetOf(zone)}.${++this.#hosts}`);
    await run(...host.enter, 'ip', 'route', 'add', 'default', 'via', `${subnetOf(zone)}.${ROUTER}`);
    return host;
  }

  /** Drops all packets between the zone and the others. Neither end gets a reset or an ICMP error. */
  cut(zone: Zone): Promise<void> {
    return changeCut('add', zone);
  }

  reconnect(zone: Zone): Promise<void> {
    return changeCut('delete', zone);
  }
}

async function changeCut(verb: 'add' | 'delete', zone: Zone): Promise<void> {
  const rule = (from: Zone, to: Zone): Promise<string> =>
    run('ip', 'rule', verb, 'priority', CUT_PRIORITY, 'iif', bridgeOf(from), 'to', `${subnetOf(to)}.0/24`, 'blackhole');
  await Promise.all(otherZones(zone).flatMap((other) => [rule(zone, other), rule(other, zone)]));
}
