// Connects the parts of a node to its Prometheus metrics, and to the history that the console plots.

import { offsetMsAt } from '../../base/clock-steps.ts';
import type { Logins } from '../../database/access/logins.ts';
import type { Clock } from '../../ports/clock.ts';
import type { PluginStatus } from '../../ports/plugins.ts';
import type { AuditLog } from '../observability/audit-log.ts';
import { MetricsHistory } from '../observability/metrics-history.ts';
import {
  observeBackup,
  observeGroups,
  observeReadTimestamps,
  observeLeases,
  observeMoves,
  observeReplicaReads,
  observePeers,
  observeScans,
  observeSchemas,
  observeTransactions,
  observeVersion,
  observeWatches,
} from '../observability/cluster-metrics.ts';
import { observeFeeds } from '../observability/feed-metrics.ts';
import { observeBrokenLinks, observeIntegrity, observeSlowness } from '../observability/health-metrics.ts';
import { observeMirror } from '../observability/mirror-metrics.ts';
import { delaySeconds, type LoopDelay, type LoopDelaySummary } from '../observability/loop-delay.ts';
import type { Metrics } from '../observability/metrics.ts';
import { observePlugins } from '../observability/plugin-metrics.ts';
import {
  observeProcess,
  residentBytes,
  observeEncryption,
  type ObservedProcess,
} from '../observability/process-metrics.ts';
import { observeIndexes, observeQueries } from '../observability/query-metrics.ts';
import { observeMemoryBudget, observeQueues } from '../observability/queue-metrics.ts';
import { observeSplits } from '../observability/split-metrics.ts';
import { observeZones } from '../observability/zone-metrics.ts';
import { samplesBy } from '../observability/durations.ts';
import { tableBytesOf } from './disk-usage.ts';
import type { Node } from './node.ts';

export interface ObserveOptions extends Pick<ObservedProcess, 'startedAtMs' | 'diskSpace'> {
  readonly clock: Clock;
  readonly metrics: Metrics;
  readonly loopDelay: LoopDelaySummary;
  /** The history resets this histogram at each of its steps. */
  readonly historyLoopDelay: LoopDelay;
  /** Null: requests are not recorded. */
  readonly audit: AuditLog | null;
  readonly plugins?: PluginStatus | null;
}

export function startHistory(
  currentNode: () => Node,
  { clock, metrics, historyLoopDelay, diskSpace }: ObserveOptions,
): MetricsHistory {
  return new MetricsHistory({
    clock,
    traffic: metrics.traffic,
    diskSpace,
    gauges() {
      const { engine, log } = currentNode();
      const { levels, compactionWrittenBytes } = engine.stats();
      const loopDelayP99Ms = historyLoopDelay.count === 0 ? null : delaySeconds(historyLoopDelay.percentile(99)) * 1000;
      historyLoopDelay.reset();
      return {
        logBytes: log.sizeBytes,
        tableBytes: levels.reduce((sum, { bytes }) => sum + bytes, 0),
        compactedBytes: compactionWrittenBytes,
        memoryBytes: residentBytes(),
        loopDelayP99Ms,
      };
    },
  });
}

export function registerMetrics(node: Node, logins: Logins, options: ObserveOptions): void {
  const { metrics, audit, loopDelay, clock, startedAtMs, diskSpace } = options;
  observePeers(metrics, () => node.peers.stats());
  observeReadTimestamps(metrics, node.timestamps, node.fences);
  observeReplicaReads(metrics, node.replicaReads);
  observeScans(metrics, node.scanPool);
  observeTransactions(metrics, node.transactions, node.timestamps);
  observeWatches(metrics, node.watches);
  observeLeases(metrics, node.etcd.lessor);
  observeSchemas(metrics, node.schemas.known);
  observeQueries(metrics, node.queries);
  observeQueues(metrics, {
    queries: [node.queries.queue],
    query_steps: [node.queries.steps.queue],
    replica_reads: [node.replicaReadServer.queue],
    transactions: [node.transactions.coordinator.queue],
    logins: [logins.queue],
    mirror_writes: [node.mirror.service.forwarding.queue],
    plugin_calls: options.plugins?.queues ?? [],
    memory: Object.values(node.memory.queues),
  });
  observeMemoryBudget(metrics, node.memory);
  observeIndexes(metrics, node.indexes);
  if (node.backups !== null) observeBackup(metrics, node.identity.clusterId, node.backups);
  if (node.feeds !== null) observeFeeds(metrics, node.identity.clusterId, node.feeds);
  observeMirror(metrics, node.identity.clusterId, () => node.mirror.status());
  observePlugins(metrics, node.identity.clusterId, options.plugins ?? null);
  metrics.observeNode(node, loopDelay);
  const content =
    'Bytes of table files by what they hold: values with their history, indexes, remembered_responses or other';
  metrics.gauge('cairn_table_bytes', content, ['content'], () => samplesBy('content', tableBytesOf(node)));
  observeGroups(metrics, node.host.groups);
  observeMoves(metrics, node.membership);
  observeSplits(metrics, node.identity.clusterId, node.splits, clock);
  observeZones(metrics, node.identity.clusterId, () => node.membership.zones);
  observeEncryption(metrics, () => node.encryption.status());
  observeIntegrity(metrics, () => node.integrity.status(), node.engine.damage, node.integrity.metadata);
  observeSlowness(metrics, () => node.host.health.slownessOf(node.identity.nodeId));
  observeBrokenLinks(
    metrics,
    () => node.peers.peerIds,
    () => node.host.health.brokenLinks.own,
  );
  observeVersion(metrics, node.version);
  observeClockOffset(metrics, node);
  observeAudit(metrics, audit);
  observeTokens(metrics, node);
  observeProcess(metrics, { service: node.service, clock, startedAtMs, diskSpace });
}

/** The gauges name no token, because the right `metrics` does not allow seeing users and their tokens. */
function observeTokens(metrics: Metrics, { access, identity }: Node): void {
  const labels = { cluster_id: identity.clusterId };
  const help = "The earliest expiry among the programs' tokens in use on this node, if any, in seconds since 1970";
  metrics.gauge('cairn_token_expiry_timestamp_seconds', help, ['cluster_id'], () => {
    const first = access.known.tokensInUse.earliest();
    return first === undefined ? [] : [{ labels, value: Math.floor(first.expiresAtMs / 1000) }];
  });
  const soon = 'The tokens in use on this node that expire within 14 days, and within a sixth of their lifetime';
  metrics.gauge('cairn_tokens_expiring', soon, ['cluster_id'], () => [
    { labels, value: access.known.tokensInUse.expiring().length },
  ]);
}

function observeClockOffset(metrics: Metrics, { engine, revisionClock, settings }: Node): void {
  const help = 'How far the revisions are ahead of the wall clock, after the wall clock was set back';
  // The steps of a mirror describe the clock of its source.
  const offsetMs = (): number => (settings.role.isMirror ? 0 : offsetMsAt(engine.clockSteps, revisionClock.now()));
  metrics.gaugeOf('cairn_clock_offset_seconds', help, () => offsetMs() / 1000);
}

function observeAudit(metrics: Metrics, audit: AuditLog | null): void {
  const help = 'With --audit-log: lines that were not written, as the disk was full or too slow';
  metrics.counterOf('cairn_audit_lost_lines_total', help, () => audit?.lostLines ?? 0);
}
