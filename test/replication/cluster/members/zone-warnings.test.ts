import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SILENT_LOGGER, type Logger } from '../../../../src/base/logger.ts';
import {
  withLeaderZone,
  withNode,
  withoutNode,
  type ClusterMap,
} from '../../../../src/replication/cluster/members/cluster-map.ts';
import { zoneWarnings } from '../../../../src/replication/cluster/members/zone-warnings.ts';
import { descriptor, unzonedMap, zonedMap } from './zoned-maps.ts';

const NODES = ['a1', 'b1', 'c1'];
const MAP = zonedMap(NODES);
const LED = withLeaderZone(MAP, 'c')!;

/** What node a1 logs if it has this option and sees these maps. */
function logged(zone: string, ...maps: ClusterMap[]): string {
  const lines: string[] = [];
  const logger: Logger = { ...SILENT_LOGGER, warn: (_, text) => void lines.push(text) };
  const mapChanged = zoneWarnings('a1', zone, logger);
  for (const map of maps) mapChanged(map);
  return lines.join('\n');
}

test('a node warns of nothing while zones begin, and while the leader zone is set and unset', () => {
  assert.equal(logged('a', unzonedMap(NODES), MAP, LED, withLeaderZone(LED, null)!), '');
  assert.equal(logged('', unzonedMap(NODES)), '');
});

test('a member that was started without its zone says once which flag it lacks', () => {
  assert.match(logged('', MAP, LED), /^.*without --zone.*start it with --zone a$/);
});

test('a member that was started with another zone says how to go back', () => {
  assert.match(logged('b', MAP, withNode(MAP, descriptor('a1', 'b'))!), /^.*from zone "a" to "b".*with --zone a$/);
});

test('a node says that the leader zone has ended with its last node', () => {
  assert.match(logged('a', LED, withoutNode(LED, 'c1')!), /^the leader zone "c" has no node.*leader-zone"$/);
});
