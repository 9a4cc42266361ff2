// What the tests of promotions share: a third site, the stored stages, and calls that a crash may cut off.

import assert from 'node:assert/strict';
import { CairnError } from '../../../../src/base/errors.ts';
import type { PromotionJson } from '../../../../src/base/promotion-json.ts';
import type { MirrorState } from '../../../../src/streams/mirror/state.ts';
import type { MirrorWorld } from '../../../../sim/cluster/mirrors/mirror-world.ts';
import { Site } from '../../../../sim/cluster/mirrors/site.ts';

export const PAIR = { kind: 'standby' } as const;
export const DAY_MS = 86_400_000;

export function stateOf(site: Site): MirrorState {
  return site.node.mirror.role.state;
}

/** Starts a further mirror of one node that lists both sites, and waits for its first copy. */
export async function thirdSite(world: MirrorWorld, standby: string): Promise<Site> {
  const { scheduler, reached, prng, a, b } = world;
  const swarm = { ...world.swarm, nodes: 1, groups: 1, replicationFactor: 1 };
  const shared = { scheduler, reached, swarm, skewMs: 0, tuning: undefined };
  const site = new Site({ ...shared, name: 'c', prng: prng.fork(), network: a.cluster.network });
  const prefixes = standby === '' ? ['a/'] : [''];
  site.following = { ...b.following!, endpoints: [...a.endpoints, ...b.endpoints], prefixes, standby };
  await world.run(site.start());
  await world.until('the third site has its copy', () => site.mark > 0);
  return site;
}

/** Resolves with the answer or the refusal. It never settles if its node is killed. */
export function promoting(site: Site, force = false): Promise<PromotionJson | CairnError> {
  const { node, machine } = (site.metaLeader ?? site.cluster.hosts.find(({ running }) => running))!.running!;
  return machine.events.run(() => node.mirror.promote({ force })).catch((error: unknown) => error as CairnError);
}

/** Waits until the site is promoted without any call, and tells the world. */
export async function promotedByItself(world: MirrorWorld, site: Site): Promise<PromotionJson> {
  await world.until(`${site.name} is the source`, () => site.nodes.every(({ mirror }) => mirror.role.isSource));
  return world.promote();
}

export function assertRefused(answer: unknown, code: string, message: RegExp): void {
  assert.ok(answer instanceof CairnError, `expected ${code}, found ${JSON.stringify(answer)}`);
  assert.match(answer.message, message);
  assert.equal(answer.code, code);
}

/** The values of these keys, as a linearizable read at the site shows them. */
export async function valuesAt(world: MirrorWorld, site: Site, ...keys: string[]): Promise<unknown[]> {
  const values: unknown[] = [];
  for (const key of keys) values.push(await world.get(site, key));
  return values;
}
