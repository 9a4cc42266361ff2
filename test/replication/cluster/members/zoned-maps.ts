import * as fc from 'fast-check';
import {
  firstMap,
  withNode,
  type ClusterMap,
  type NodeDescriptor,
} from '../../../../src/replication/cluster/members/cluster-map.ts';

/** The same cases in each run. */
export const SEEDED = { seed: 37, numRuns: Number(process.env['CAIRN_TEST_SEEDS'] ?? 40) };

/** In these tests the first letter of a node's id is its zone. */
export function zoneOf(nodeId: string): string {
  return nodeId[0]!;
}

/** `[2, 1]` gives a1, a2 and b1. */
export function nodesIn(sizes: readonly number[], suffix = ''): string[] {
  return sizes.flatMap((size, zone) => Array.from({ length: size }, (_, i) => `${'abcdefgh'[zone]}${i + 1}${suffix}`));
}

export function descriptor(nodeId: string, zone?: string): NodeDescriptor {
  return { nodeId, incarnation: `i-${nodeId}`, host: nodeId, port: 9091, clientPort: 0, ...(zone && { zone }) };
}

export function unzonedMap(nodeIds: readonly string[]): ClusterMap {
  return firstMap(nodeIds.map((nodeId) => descriptor(nodeId)));
}

export function zonedMap(nodeIds: readonly string[]): ClusterMap {
  return nodeIds.reduce((map, nodeId) => withNode(map, descriptor(nodeId, zoneOf(nodeId)))!, unzonedMap(nodeIds));
}

export function counts(names: readonly string[]): Map<string, number> {
  const found = new Map<string, number>();
  for (const name of names) found.set(name, (found.get(name) ?? 0) + 1);
  return found;
}

/** Whether a majority of these voters is left after the loss of any zone. */
export function bearsAnyLoss(voters: readonly string[]): boolean {
  return [...counts(voters.map(zoneOf)).values()].every((count) => 2 * count < voters.length);
}

export function zoneSizes(minZones: number): fc.Arbitrary<number[]> {
  return fc.array(fc.integer({ min: 1, max: 5 }), { minLength: minZones, maxLength: 6 });
}
