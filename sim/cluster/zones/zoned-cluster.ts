import { CairnError } from '../../../src/base/errors.ts';
import type { Scheduler } from '../../ports/scheduler.ts';
import { cutPairs, restart, type Undo } from '../faults/inflict.ts';
import type { Host } from '../host.ts';
import { arriving } from '../sim-client.ts';
import type { SimCluster } from '../sim-cluster.ts';
import { zoneOf, type ZoneLayout } from './zone-layout.ts';

/** How a zone is lost: its processes end, its machines lose power, or no packet crosses its border. */
export const ZONE_LOSSES = ['zone-kill', 'zone-power-loss', 'zone-cut'] as const;

export type ZoneLoss = (typeof ZONE_LOSSES)[number];

/** All replicas must have moved within this time. */
const SETTLE_MS = 90_000;
/** All leaders must have moved to the leader zone within this time, even under load. */
const LEADERS_MS = 20_000;
/** Placement is over when no configuration has changed for this long. */
const CALM_MS = 1_500;
const POLL_INTERVAL_MS = 100;
const ANSWER_MS = 2_000;

/** What an operator does with the zones of a simulated cluster, and what happens to them. */
export class ZonedCluster {
  readonly #cluster: SimCluster;
  readonly #scheduler: Scheduler;
  readonly #layout: ZoneLayout;

  constructor(cluster: SimCluster, scheduler: Scheduler, layout: ZoneLayout) {
    this.#cluster = cluster;
    this.#scheduler = scheduler;
    this.#layout = layout;
  }

  hostsIn(zone: string): Host[] {
    return this.#cluster.hosts.filter(({ name }) => zoneOf(this.#layout, name) === zone);
  }

  hostsOutside(zone: string): Host[] {
    return this.#cluster.hosts.filter(({ name }) => zoneOf(this.#layout, name) !== zone);
  }

  /** Restarts one node after the other with `--zone`. */
  async nameZones(pauseMs: number): Promise<void> {
    for (const host of this.#cluster.hosts) {
      await this.#scheduler.sleep(pauseMs);
      host.zone = zoneOf(this.#layout, host.name);
      if (!host.isDown) this.#cluster.kill(host, 'exit');
      await restart(this.#cluster, host);
    }
  }

  /** The nodes of the layout that are not founders join. */
  async joinOthers(pauseMs: number): Promise<void> {
    while (this.#cluster.hosts.length < this.#layout.zones.length) {
      await this.#scheduler.sleep(pauseMs);
      await restart(this.#cluster, this.#cluster.add(`n${this.#cluster.nextNumber()}`));
    }
  }

  /** Asks one node after the other. They refuse until every node has a zone. */
  async setLeaderZone(zone: string): Promise<void> {
    const { hosts } = this.#cluster;
    let asked = 0;
    await this.#until(`the leader zone can be set to ${zone}`, SETTLE_MS, () => {
      const { running } = hosts[asked++ % hosts.length]!;
      if (running === null) return false;
      const isSet = arriving(running, () => running.node.membership.request({ kind: 'leader-zone', zone })).then(
        () => true,
        (error: unknown) => (error instanceof CairnError ? false : Promise.reject(error)),
      );
      return Promise.race([isSet, this.#scheduler.sleep(ANSWER_MS).then(() => false)]);
    });
  }

  /** Resolves when zones are in use and no replica is moving. It does not check the resulting placement. */
  async settled(): Promise<void> {
    let last: string | null = null;
    let sinceMs = 0;
    await this.#until('every node has its zone and no replica moves', SETTLE_MS, () => {
      const configurations = this.#configurations();
      if (configurations === null || configurations !== last) sinceMs = this.#scheduler.nowMs;
      last = configurations;
      return this.#scheduler.nowMs - sinceMs >= CALM_MS;
    });
  }

  /** The indexes of all configurations, or null while one has to change. */
  #configurations(): string | null {
    const nodes = this.#cluster.hosts.flatMap(({ running }) => running?.node ?? []);
    const membership = nodes.find(({ host }) => host.meta.isServing)?.membership;
    if (membership === undefined || nodes.length < this.#layout.zones.length || !this.#cluster.isWhole) return null;
    const { map, moves } = membership;
    if (map === null || moves === null) return null;
    const named = map.nodes.filter(({ zone, state }) => zone !== undefined && state === 'active');
    if (named.length < nodes.length || moves.waiting + moves.moving > 0) return null;
    return nodes.map(({ host }) => host.allGroups.map(({ raft }) => raft.configurationIndex)).join();
  }

  leadsAll(zone: string): boolean {
    const groups = this.hostsIn(zone).flatMap(({ running }) => running?.node.host.allGroups ?? []);
    return groups.filter(({ isServing }) => isServing).length > this.#cluster.groups;
  }

  /**
   * Rule leaders-reach-their-zone: resolves when the zone leads all groups. After several cuts within seconds, a node
   * counts as slow, and leads nothing until it has recovered (rule slow-node-leads-nothing). So does a node
   * that has had a broken link (rule leaders-reach-all-nodes).
   */
  async ledFrom(zone: string, limitMs = LEADERS_MS): Promise<void> {
    const what = `zone ${zone} leads all groups`;
    const hasSlowNode = (): boolean =>
      this.hostsIn(zone).some(({ name, running }) => running?.node.host.health.isFit(name) === false);
    await this.#until(what, limitMs, () => this.leadsAll(zone) || hasSlowNode());
    if (this.leadsAll(zone)) return;
    await this.#until(`the nodes of zone ${zone} recover`, SETTLE_MS, () => this.leadsAll(zone) || !hasSlowNode());
    await this.#until(what, limitMs, () => this.leadsAll(zone));
  }

  /** Takes the zone down. Returns a function that brings it back. */
  lose(zone: string, loss: ZoneLoss): Undo {
    const cluster = this.#cluster;
    const lost = this.hostsIn(zone);
    const namesOf = (hosts: readonly Host[]): string[] => hosts.map(({ name }) => name);
    if (loss === 'zone-cut') return cutPairs(cluster, namesOf(lost), namesOf(this.hostsOutside(zone)));
    for (const host of lost) cluster.kill(host, loss === 'zone-kill' ? 'exit' : 'power-loss');
    return async () => {
      await Promise.all(lost.map((host) => restart(cluster, host)));
    };
  }

  async #until(what: string, limitMs: number, isSo: () => boolean | Promise<boolean>): Promise<void> {
    const endMs = this.#scheduler.nowMs + limitMs;
    while (!(await isSo())) {
      if (this.#scheduler.nowMs > endMs) throw new Error(`liveness: expected within ${limitMs} ms that ${what}`);
      await this.#scheduler.sleep(POLL_INTERVAL_MS);
    }
  }
}
