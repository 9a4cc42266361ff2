export interface ZoneSize {
  readonly name: string;
  readonly nodes: number;
  /** The sum of its nodes' weights. */
  readonly weight: number;
}

/** What a zone holds. */
export interface ZoneQuota {
  /** The minimum and maximum number of replicas of each partition in this zone. */
  readonly least: number;
  readonly most: number;
  /** Its share of the replicas of all partitions. */
  readonly share: number;
}

/**
 * Spreads the replicas of a partition as evenly as the sizes of the zones allow. The cap is
 * ceil(replicas / zones), or the lowest higher one for which there are enough nodes. No zone stays
 * more than one below the cap unless it has no more nodes, so four replicas are never 2 + 2 + 0.
 * The result has the order of `zones`, which must be the same on all nodes.
 */
export function zoneQuotas(
  zones: readonly ZoneSize[],
  partitions: number,
  replicas: number,
  leaderZone: string | undefined,
): ZoneQuota[] {
  let cap = 1;
  while (sum(zones.map(({ nodes }) => Math.min(nodes, cap))) < replicas) cap++;
  const quotas = zones.map(({ name, nodes, weight }) => {
    const least = Math.max(Math.min(nodes, cap - 1), name === leaderZone ? 1 : 0);
    return { least, most: Math.min(nodes, cap), share: least * partitions, weight };
  });
  // The rest goes by weight, one replica at a time (the Sainte-Laguë method).
  for (let left = replicas * partitions - sum(quotas.map(({ share }) => share)); left > 0; left--) {
    const open = quotas.filter(({ share, most }) => share < most * partitions);
    open.reduce((a, b) => ((2 * b.share + 1) * a.weight < (2 * a.share + 1) * b.weight ? b : a)).share++;
  }
  return quotas.map(({ least, most, share }) => ({ least, most, share }));
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0);
}
