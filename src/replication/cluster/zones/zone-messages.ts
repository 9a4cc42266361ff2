import {
  ZONE_WARNING_CODES,
  type Loss,
  type ZoneEntry,
  type ZoneFacts,
  type ZoneWarning,
} from '../../../base/cluster-json.ts';
import { isHarmless } from './zone-loss.ts';

/** Cairn is tested with round trips up to this. */
const MAX_ROUND_TRIP_MS = 150;
/** With fewer zones, one of them has at least half of the voters of each group. */
const MIN_ZONES = 3;

/** Says in plain sentences which zones may fail. */
export function summaryOf(facts: ZoneFacts): string {
  const { nodesWithoutZone, items } = facts;
  if (nodesWithoutZone.length > 0) return `Zones are not in use yet: ${withoutZone(facts)}.`;
  const down = items.filter(isDown);
  return [...(down.length === 0 ? [] : [`${silent(down)}.`]), lossSentence(facts)].join(' ');
}

function lossSentence({ items, stopped, unknownGroups }: ZoneFacts): string {
  if (!isHarmless(stopped)) return `Too few voters are left for ${groups(stopped)} to reach a majority.`;
  if (unknownGroups > 0) return `No zone is safe to lose: ${unknownVoters(unknownGroups)}.`;
  const running = items.filter((zone) => !isDown(zone));
  const [spare, needed] = [running.filter(({ mayFail }) => mayFail), running.filter(({ mayFail }) => !mayFail)];
  if (needed.length === 0) return `Any one ${running.length < items.length ? 'other ' : ''}zone may fail.`;
  const mayFail = spare.length === 0 ? '' : ` Zone ${listed(spare.map(nameOf), 'or')} may fail.`;
  return `${zones(needed)} must not fail.${mayFail}`;
}

export function warningsOf(facts: ZoneFacts): ZoneWarning[] {
  // Until every node has a zone, the zones have neither their final number nor their final size.
  const isComplete = facts.nodesWithoutZone.length === 0;
  const messages: Record<ZoneWarning['code'], string | null> = {
    nodes_without_zone: isComplete ? null : lacksZones(facts),
    zone_down: zoneDown(facts),
    must_not_fail: isComplete ? mustNotFail(facts) : null,
    few_zones: isComplete ? fewZones(facts) : null,
    unequal_zones: isComplete ? unequalZones(facts) : null,
    slow_round_trip: slowRoundTrip(facts),
  };
  return ZONE_WARNING_CODES.flatMap((code) => (messages[code] === null ? [] : { code, message: messages[code] }));
}

function lacksZones(facts: ZoneFacts): string {
  const ids = facts.nodesWithoutZone;
  return (
    `Zones take effect once every node has one, and ${withoutZone(facts)}. ` +
    `Restart ${ids.length === 1 ? 'it' : 'them'} with --zone.`
  );
}

function zoneDown({ items }: ZoneFacts): string | null {
  const down = items.filter(isDown);
  if (down.length === 0) return null;
  return `${silent(down)}. Start ${listed(down.flatMap(({ nodes }) => nodes))}, or repair the network.`;
}

function mustNotFail(facts: ZoneFacts): string | null {
  const needed = facts.items.filter((zone) => !zone.mayFail && !isDown(zone));
  if (needed.length === 0) return null;
  if (facts.unknownGroups > 0 || !isHarmless(facts.stopped)) return lossSentence(facts);
  const losses = needed.map(({ name, stops }) => `without ${name}, ${groups(stops)} would stop`);
  return `${zones(needed)} must not fail: ${losses.join('; ')}.${remedyOf(facts)}`;
}

/** Returns '' if another warning has the remedy. */
function remedyOf({ state, items }: ZoneFacts): string {
  if (state !== 'active' || items.some(isDown) || holding(items).length < MIN_ZONES) return '';
  const down = items.flatMap((zone) => zone.down);
  if (down.length > 0) return ` Start ${listed(down)}.`;
  return ' Wait until the replicas have moved. Surviving the loss of a zone needs a replication factor of 3 or more.';
}

function fewZones({ items }: ZoneFacts): string | null {
  const { length } = holding(items);
  if (length >= MIN_ZONES) return null;
  return length === 2
    ? 'Only two zones hold data, so one of them has the majority of each partition. Add nodes in a third zone.'
    : 'Only one zone holds data. Add nodes in two more zones.';
}

function unequalZones({ items }: ZoneFacts): string | null {
  const all = holding(items);
  if (all.every(({ weight }) => weight === all[0]!.weight)) return null;
  const weights = listed(all.map(({ name, weight }) => `${name} has ${weight}`));
  return `The zones differ in the weight of their nodes: ${weights}. Nodes of a smaller zone hold more data. Add nodes there.`;
}

function slowRoundTrip({ roundTrips }: ZoneFacts): string | null {
  const slow = roundTrips.filter(({ ms }) => ms > MAX_ROUND_TRIP_MS).toSorted((a, b) => b.ms - a.ms);
  const pairs = slow.map(({ from, to }) =>
    from === to ? `within ${from}` : `between ${listed(from < to ? [from, to] : [to, from])}`,
  );
  const links = slow.flatMap(({ ms }, i) => (pairs.indexOf(pairs[i]!) < i ? [] : `${Math.ceil(ms)} ms ${pairs[i]!}`));
  if (links.length === 0) return null;
  return (
    `A round trip takes ${links.join(', ')}. Cairn is designed for at most ${MAX_ROUND_TRIP_MS} ms: ` +
    'check the network, or choose nearer sites.'
  );
}

function isDown({ nodes, down }: ZoneEntry): boolean {
  return down.length === nodes.length;
}

/** The zones that are assigned replicas. */
function holding(items: readonly ZoneEntry[]): ZoneEntry[] {
  return items.filter(({ weight }) => weight > 0);
}

function nameOf({ name }: ZoneEntry): string {
  return name;
}

function zones(items: readonly ZoneEntry[]): string {
  return `${items.length === 1 ? 'Zone' : 'Zones'} ${listed(items.map(nameOf))}`;
}

function silent(items: readonly ZoneEntry[]): string {
  return `${zones(items)} ${items.length === 1 ? 'does' : 'do'} not answer`;
}

function withoutZone({ nodesWithoutZone: ids }: ZoneFacts): string {
  return `${listed(ids)} ${ids.length === 1 ? 'has' : 'have'} no zone`;
}

function unknownVoters(count: number): string {
  return `the voters of ${count} ${count === 1 ? 'group' : 'groups'} are not known yet`;
}

function groups({ partitions, meta }: Loss): string {
  const counted = partitions === 0 ? [] : [`${partitions} ${partitions === 1 ? 'partition' : 'partitions'}`];
  return listed([...counted, ...(meta ? ['the meta group'] : [])]);
}

function listed(words: readonly string[], last = 'and'): string {
  return words.length < 2 ? (words[0] ?? '') : `${words.slice(0, -1).join(', ')} ${last} ${words.at(-1)!}`;
}
