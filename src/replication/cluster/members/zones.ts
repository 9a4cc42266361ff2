// A zone is a set of nodes that can fail together: a rack, a data centre or a region. Each node announces its zone, and
// the cluster map stores it. Zones take effect only when every node has a zone. Otherwise each step of a rolling
// restart would move data (rule zones-count-together).

interface ZonedNode {
  readonly nodeId: string;
  readonly zone?: string;
}

/** The part of the cluster map that concerns zones. */
interface ZonedMap {
  readonly nodes: readonly ZonedNode[];
}

/** Zone names have the same syntax as node ids. */
const ZONE = /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/;

export function isZone(value: unknown): value is string {
  return typeof value === 'string' && ZONE.test(value);
}

/** Whether zones are in effect. Once this is true, no change of the map makes it false. */
export function zonesApply({ nodes }: ZonedMap): boolean {
  return nodes.every(hasZone);
}

/** The zones of all nodes, sorted. */
export function zonesOf({ nodes }: ZonedMap): string[] {
  return [...new Set(nodes.flatMap(({ zone }) => zone ?? []))].sort((a, b) => (a < b ? -1 : 1));
}

export function nodesWithoutZone({ nodes }: ZonedMap): string[] {
  return nodes.filter((node) => !hasZone(node)).map(({ nodeId }) => nodeId);
}

/** The nodes that are known to be in another zone than this one. */
export function inOtherZones({ nodes }: ZonedMap, self: string): string[] {
  const own = nodes.find(({ nodeId }) => nodeId === self)?.zone;
  if (own === undefined) return [];
  return nodes.filter((node) => hasZone(node) && node.zone !== own).map(({ nodeId }) => nodeId);
}

/** The nodes of each zone. Zones and nodes stay in the order in which they come. */
export function byZone<Node extends Pick<ZonedNode, 'zone'>>(nodes: readonly Node[]): Map<string, Node[]> {
  return Map.groupBy(nodes, ({ zone }) => zone ?? '');
}

function hasZone({ zone }: ZonedNode): boolean {
  return zone !== undefined;
}
