import assert from 'node:assert/strict';
import test from 'node:test';
import type { ZoneStatus } from '../../../../src/base/cluster-json.ts';
import type { VoterSets } from '../../../../src/replication/cluster/zones/zone-loss.ts';
import {
  withRoundTripsOf,
  zoneStatus,
  type ZoneInputs,
  type ZoneNode,
} from '../../../../src/replication/cluster/zones/zone-status.ts';

interface Given extends Partial<Pick<ZoneInputs, 'self'>> {
  /** The first letter of a node is its zone. */
  readonly nodes?: string;
  readonly changed?: Readonly<Record<string, Partial<ZoneNode>>>;
  /** Voters, such as `a1 b1 c1`. A joint configuration has `&` between its halves. */
  readonly partitions?: readonly (string | null)[];
  readonly meta?: string;
}

const DOWN = { isUp: false };

function statusOf(given: Given = {}): ZoneStatus {
  const { nodes = 'a1 a2 b1 b2 c1 c2', partitions = ['a1 b1 c1', 'a2 b2 c2'], meta = 'a1 a2 b1 b2 c1' } = given;
  const sets = (text: string | null): VoterSets | null => text?.split(' & ').map((half) => half.split(' ')) ?? null;
  return zoneStatus({
    self: given.self ?? 'a1',
    nodes: nodes
      .split(' ')
      .map((id) => ({ id, zone: id[0]!, isUp: true, weight: 1, roundTripMs: null, ...given.changed?.[id] })),
    voters: { meta: sets(meta), partitions: partitions.map(sets) },
    leaders: partitions.map((voters) => voters?.slice(0, 2) ?? null),
    leaderZone: null,
  });
}

function mayFail({ items }: ZoneStatus): string {
  return items.flatMap((zone) => (zone.mayFail ? zone.name : [])).join(' ');
}

function codes({ warnings }: ZoneStatus): string[] {
  return warnings.map(({ code }) => code);
}

test('any zone may fail when none has a majority of any group', () => {
  const status = statusOf();
  assert.deepEqual([status.state, status.summary, status.warnings], ['active', 'Any one zone may fail.', []]);
  assert.deepEqual(status.items[0], {
    ...{ name: 'a', nodes: ['a1', 'a2'], down: [], weight: 2, partitionsLed: 2 },
    ...{ mayFail: true, stops: { partitions: 0, meta: false } },
  });
});

test('a zone with the majority of one partition, or of the meta group alone, must not fail', () => {
  const status = statusOf({ partitions: ['a1 b1 c1', 'a1 a2 b1'], meta: 'b1 b2 c1' });
  assert.equal(status.summary, 'Zones a and b must not fail. Zone c may fail.');
  assert.match(status.warnings[0]!.message, /without a, 1 partition would stop; without b, the meta group would stop/);
});

test('half of an even number of voters is too much to lose', () => {
  assert.equal(mayFail(statusOf({ partitions: ['a1 a2 b1 c1'] })), 'b c');
});

test('a joint configuration needs a majority in both halves', () => {
  assert.equal(mayFail(statusOf({ partitions: ['a1 b1 c1 & a1 a2 b1'] })), 'b c');
  assert.equal(mayFail(statusOf({ partitions: ['b1 b2 c1 & a1 b1 c1'] })), 'a c');
});

test('a voter that is down counts as lost, and a node that does not vote does not count', () => {
  const status = statusOf({ changed: { c1: DOWN } });
  assert.equal(status.summary, 'Zones a and b must not fail. Zone c may fail.');
  assert.match(status.warnings[0]!.message, / Start c1\.$/);
  assert.equal(mayFail(statusOf({ partitions: ['a1 b1 c1'], changed: { c2: DOWN } })), 'a b c');
});

test('a voter that has left the map counts as lost', () => {
  assert.equal(mayFail(statusOf({ partitions: ['a1 b1 c9'] })), 'c');
});

test('the summary names a lost zone, and what follows from it', () => {
  const lost = statusOf({ changed: { c1: DOWN, c2: DOWN } });
  assert.equal(lost.summary, 'Zone c does not answer. Zones a and b must not fail.');
  assert.deepEqual(codes(lost), ['zone_down', 'must_not_fail']);
  assert.equal(
    statusOf({ changed: { b1: DOWN, b2: DOWN, c1: DOWN, c2: DOWN } }).summary,
    'Zones b and c do not answer. Too few voters are left for 2 partitions and the meta group to reach a majority.',
  );
  const five = 'a1 b1 c1 d1 e1';
  assert.equal(
    statusOf({ nodes: five, partitions: [five], meta: five, changed: { e1: DOWN } }).summary,
    'Zone e does not answer. Any one other zone may fail.',
  );
});

test('no zone may fail while the voters of a group are not known', () => {
  const status = statusOf({ partitions: ['a1 b1 c1', null] });
  assert.equal(mayFail(status), '');
  assert.equal(status.summary, 'No zone is safe to lose: the voters of 1 group are not known yet.');
});

test('a node without a zone may fail with any zone', () => {
  const status = statusOf({ changed: { c1: { zone: null } } });
  assert.deepEqual([status.state, mayFail(status), codes(status)], ['incomplete', 'c', ['nodes_without_zone']]);
  assert.equal(status.summary, 'Zones are not in use yet: c1 has no zone.');
});

test('two zones and unequal zones are warned of; a drained zone does not count', () => {
  assert.deepEqual(codes(statusOf({ changed: { c1: { weight: 0 }, c2: { weight: 0 } } })), ['few_zones']);
  const { warnings } = statusOf({ changed: { b1: { weight: 3 } } });
  assert.deepEqual(warnings.length, 1);
  assert.match(warnings[0]!.message, /: a has 2, b has 4 and c has 2\./);
});

test('round trips are medians over the nodes, and those above 150 ms are warned of once for each link', () => {
  const measured = (self: string, trips: Readonly<Record<string, number>>): ZoneStatus =>
    statusOf({
      self,
      changed: Object.fromEntries(Object.entries(trips).map(([id, roundTripMs]) => [id, { roundTripMs }])),
    });
  const own = measured('a1', { a2: 1, b1: 150, b2: 900 });
  assert.deepEqual(codes(own), [], 'one busy node is no slow link');
  const all = withRoundTripsOf(own, [measured('b1', { c1: 160 }), measured('c1', { b1: 170.2 })]);
  assert.deepEqual(
    all.roundTrips.map(({ from, to, ms }) => `${from}${to} ${ms}`),
    ['aa 1', 'ab 150', 'bc 160', 'cb 170.2'],
  );
  assert.match(all.warnings[0]!.message, /^A round trip takes 171 ms between b and c\. /);
});
