import { Prng } from '../../prng.ts';
import { uniform } from '../../ports/delay.ts';
import type { LinkProfile } from '../../ports/sim-link.ts';
import type { PlannedFault } from '../fault-plan.ts';
import type { Host } from '../host.ts';
import type { MirrorWorld } from './mirror-world.ts';
import type { Site } from './site.ts';

export const MIRROR_FAULTS = [
  'link-cut',
  'link-one-way-cut',
  'link-reset',
  'link-half-open',
  'link-slow',
  'link-narrow',
  'source-crash',
  'source-pause',
  'source-outage',
  'mirror-crash',
  'mirror-pause',
  'mirror-outage',
  'follower-cut-off',
  'crash-amid-copy',
  'long-absence',
] as const;

export type MirrorFault = (typeof MIRROR_FAULTS)[number];

const POLL_MS = 20;
const COMPACTION_MS = 500;
/** A mirror that has reconnected starts its copy within this time. */
const COPY_BEGINS_MS = 3000;
const SHORTEST_MS = 50;

/** The faults in the first `durationMs` of a run. Each seed leaves out about half of the kinds. */
export function drawMirrorFaults(prng: Prng, durationMs: number): PlannedFault<MirrorFault>[] {
  const kinds = MIRROR_FAULTS.filter(() => prng.chance(0.5));
  const everyMs = prng.pick([500, 1200, 2500]);
  const plan: PlannedFault<MirrorFault>[] = [];
  const pauseMs = (): number => -Math.log(1 - prng.unit()) * everyMs;
  for (let atMs = pauseMs(); kinds.length > 0 && atMs < durationMs - SHORTEST_MS; atMs += pauseMs()) {
    const lastsMs = Math.min(durationMs - atMs, prng.unit() * prng.pick([SHORTEST_MS, 500, 3000]));
    plan.push({ number: plan.length + 1, atMs, fault: prng.pick(kinds), durationMs: lastsMs, dice: prng.uint32() });
  }
  return plan;
}

/** One fault of a run with two clusters. */
export class Infliction {
  readonly #world: MirrorWorld;
  readonly #planned: PlannedFault<MirrorFault>;
  readonly #prng: Prng;

  constructor(world: MirrorWorld, planned: PlannedFault<MirrorFault>) {
    this.#world = world;
    this.#planned = planned;
    this.#prng = new Prng(planned.dice);
  }

  /** Resolves when the fault is undone. */
  async run(): Promise<void> {
    const { fault, atMs } = this.#planned;
    await this.#world.scheduler.sleep(atMs);
    this.#world.reached.count(`fault ${fault}`);
    await this.#inflict(fault);
  }

  async #inflict(fault: MirrorFault): Promise<void> {
    const { source, mirror, links } = this.#world;
    const { streams } = source.cluster.network;
    const prng = this.#prng;
    const sender = prng.pick([source, mirror]).name;
    const oneWay = links.filter(([from]) => from.startsWith(sender));
    switch (fault) {
      case 'link-cut':
        return this.#cut(links);
      case 'link-one-way-cut':
        return this.#cut(oneWay);
      case 'link-reset':
        return oneWay.forEach(([from, to]) => streams.breakConnections(from, to));
      case 'link-half-open':
        return oneWay.forEach(([from, to]) => streams.forgetConnections(from, to));
      case 'link-slow':
        return this.#worsen({ latency: uniform(1, prng.pick([100, 800])), lossProbability: prng.pick([0, 0.1]) });
      case 'link-narrow':
        return this.#worsen({ bytesPerMs: prng.pick([2, 20]) });
      case 'source-crash':
        return this.#crash(source, [prng.pick(source.cluster.hosts)]);
      case 'source-pause':
        return this.#pause(prng.pick(source.cluster.hosts));
      case 'source-outage':
        return this.#crash(source, source.cluster.hosts);
      case 'mirror-crash':
        return this.#crash(mirror, [this.#victimIn(mirror)]);
      case 'mirror-pause':
        return this.#pause(this.#victimIn(mirror));
      case 'mirror-outage':
        return this.#crash(mirror, mirror.cluster.hosts);
      case 'follower-cut-off':
        return this.#cutOffFollower();
      case 'crash-amid-copy':
        return this.#crashAmidCopy();
      case 'long-absence':
        return this.#stayAway();
    }
  }

  #victimIn(site: Site): Host {
    return (this.#prng.chance(0.7) ? site.metaLeader : undefined) ?? this.#prng.pick(site.cluster.hosts);
  }

  #lasts(): Promise<void> {
    return this.#world.scheduler.sleep(this.#planned.durationMs);
  }

  async #cut(links: MirrorWorld['links']): Promise<void> {
    const { network } = this.#world.a.cluster;
    for (const [from, to] of links) network.cut(from, to);
    await this.#lasts();
    for (const [from, to] of links) network.heal(from, to);
  }

  async #worsen(profile: Partial<LinkProfile>): Promise<void> {
    const { streams } = this.#world.a.cluster.network;
    for (const [from, to] of this.#world.links) streams.setLink(from, to, profile);
    await this.#lasts();
    streams.restoreLinks();
  }

  async #crash({ cluster }: Site, hosts: readonly Host[], lasts = (): Promise<void> => this.#lasts()): Promise<void> {
    const victims = hosts.filter(({ isDown }) => !isDown);
    const end = this.#prng.pick(['exit', 'power-loss'] as const);
    for (const host of victims) cluster.kill(host, end);
    await lasts();
    await Promise.all(victims.filter(({ isDown }) => isDown).map((host) => cluster.start(host)));
  }

  async #pause({ machine }: Host): Promise<void> {
    machine.events.pause();
    await this.#lasts();
    machine.events.resume(this.#prng.chance(0.5));
  }

  /** The old `SourceReplicator` still reaches the source, so two replicators run at once. */
  #cutOffFollower(): Promise<void> {
    const { mirror } = this.#world;
    const { name } = this.#victimIn(mirror);
    const others = mirror.cluster.names.filter((other) => other !== name);
    return this.#cut(others.flatMap((other) => [[name, other] as const, [other, name] as const]));
  }

  async #crashAmidCopy(): Promise<void> {
    const { scheduler, source, mirror, reached } = this.#world;
    const isCopying = (): boolean => mirror.isCopying === true;
    for (let ms = 0; ms < COPY_BEGINS_MS && !isCopying(); ms += POLL_MS) await scheduler.sleep(POLL_MS);
    await scheduler.sleep(this.#prng.unit() * this.#prng.pick([20, 300]));
    if (!isCopying()) return;
    reached.count('crashes amid a copy');
    const site = this.#prng.chance(0.7) ? mirror : source;
    await this.#crash(site, [this.#victimIn(site)], () => scheduler.sleep(this.#prng.unit() * 300));
  }

  /** With a short history window, the mirror has to copy again when it is back. */
  async #stayAway(): Promise<void> {
    const { scheduler, source, mirror, swarm } = this.#world;
    const away = async (): Promise<void> => {
      await scheduler.sleep(Math.min(swarm.limits.historyWindowMs, 3000) + 1500);
      // The compaction may fail on a full or damaged disk.
      const compactions = Promise.all(source.nodes.map((node) => node.compact()));
      await Promise.race([compactions.catch(() => undefined), scheduler.sleep(COMPACTION_MS)]);
      // A node has recent changes in memory too.
      await this.#crash(source, source.cluster.hosts, () => scheduler.sleep(0));
    };
    if (this.#prng.chance(0.5)) await this.#crash(mirror, mirror.cluster.hosts, away);
    else {
      this.#world.cutLink();
      await away();
      this.#world.healLink();
    }
    if (this.#prng.chance(0.5)) await this.#crashAmidCopy();
  }
}
