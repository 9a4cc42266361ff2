import type { IntegrityJson } from '../../base/integrity-json.ts';
import { SLOW_CAUSES, type Slowness } from '../../base/slowness.ts';
import { samplesBy } from './durations.ts';
import type { Metrics } from './metrics.ts';

/** Adds the damage of this node, its repairs, and its scrub. */
export function observeIntegrity(
  metrics: Metrics,
  status: () => IntegrityJson,
  damage: { readonly foundCount: number },
  metadata: { readonly foundCount: number },
): void {
  const replicasIn = (state: string): number => status().damagedReplicas.filter((each) => each.state === state).length;
  metrics.gaugeOf(
    'cairn_damaged_tables',
    'Damaged tables that this node still has',
    () => status().damagedTables.length,
  );
  metrics.counterOf('cairn_damaged_tables_found_total', 'Damaged tables found', () => damage.foundCount);
  metrics.counterOf(
    'cairn_damaged_metadata_found_total',
    'Times that the manifest or another metadata file was found damaged. The node rewrites such a file from memory',
    () => metadata.foundCount,
  );
  metrics.gauge(
    'cairn_damaged_replicas',
    'Damaged replicas by state: repairing, or waiting (for a replica with the lost keys, or for disk space)',
    ['state'],
    () =>
      samplesBy('state', {
        repairing: replicasIn('repairing'),
        waiting: replicasIn('waiting'),
      }),
  );
  metrics.counterOf('cairn_repaired_replicas_total', 'Damaged replicas repaired', () => status().repairedReplicas);
  metrics.gaugeOf(
    'cairn_tables_verified_timestamp_seconds',
    'When the background check for damage or a verification last finished reading all tables, ' +
      'in seconds since 1970; 0 if never',
    () => new Date(status().verifiedAt ?? 0).getTime() / 1000,
  );
}

export function observeSlowness(metrics: Metrics, slowness: () => Slowness | null): void {
  const help =
    '1 while this node is much slower than its peers or is recovering, by cause: cpu, log, tables, network or disk_full';
  metrics.gauge('cairn_node_slow', help, ['cause'], () =>
    SLOW_CAUSES.map((cause) => ({ labels: { cause }, value: Number(slowness()?.cause === cause) })),
  );
}

export function observeBrokenLinks(
  metrics: Metrics,
  peers: () => readonly string[],
  broken: () => readonly string[],
): void {
  const help = '1 while this node cannot reach that peer although other nodes can, and for 30 seconds afterwards';
  metrics.gauge('cairn_peer_link_broken', help, ['node'], () =>
    peers().map((node) => ({ labels: { node }, value: Number(broken().includes(node)) })),
  );
}
