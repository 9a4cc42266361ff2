import { SPLIT_STAGES } from '../../base/split-json.ts';
import type { Splits } from '../../database/splits/splits.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Metrics } from './metrics.ts';

export interface ObservedSplits extends Pick<Splits, 'status' | 'localProgress' | 'space'> {
  readonly coordinator: Pick<Splits['coordinator'], 'abortedAttempts'>;
}

/** Adds the partition count, and the split in progress. Every node reports the split, so alerts need its cluster. */
export function observeSplits(
  metrics: Metrics,
  clusterId: string,
  splits: ObservedSplits,
  clock: Pick<Clock, 'wallMs'>,
): void {
  const labels = { cluster_id: clusterId };
  metrics.gaugeOf('cairn_partitions', 'The number of partitions of the cluster', () => splits.status.partitions);
  metrics.gauge(
    'cairn_split_stage',
    '1 for the stage of the split in progress: waiting, copying or switching',
    ['cluster_id', 'stage'],
    () =>
      SPLIT_STAGES.map((stage) => ({
        labels: { ...labels, stage },
        value: Number(splits.status.split?.stage === stage),
      })),
  );
  metrics.gauge(
    'cairn_split_age_seconds',
    'Time since the split in progress was requested; 0 without a split',
    ['cluster_id'],
    () => {
      const { split } = splits.status;
      const ageMs = split === null ? 0 : clock.wallMs() - Date.parse(split.requestedAt);
      return [{ labels, value: Math.max(0, ageMs) / 1000 }];
    },
  );
  metrics.gauge(
    'cairn_split_bytes',
    'Bytes of tables that this node has copied for a split (copied), and has to copy in all (total)',
    ['cluster_id', 'kind'],
    () => {
      const { copiedBytes, totalBytes } = splits.localProgress;
      return [
        { labels: { ...labels, kind: 'copied' }, value: copiedBytes },
        { labels: { ...labels, kind: 'total' }, value: totalBytes },
      ];
    },
  );
  metrics.gaugeOf(
    'cairn_split_planned_timestamp_seconds',
    'When the planned automatic split will begin; 0 if none is planned',
    () => new Date(splits.status.planned?.beginsAt ?? 0).getTime() / 1000,
  );
  metrics.gaugeOf(
    'cairn_split_needed_disk_bytes',
    'Free disk space that a split needs on this node; 0 unless more nodes would cause an automatic split',
    () => splits.space?.neededBytes ?? 0,
  );
  metrics.counter(
    'cairn_split_aborted_attempts_total',
    'Attempts to switch to the new partitions that this node has aborted as the leader of the meta group',
    ['cluster_id'],
    () => [{ labels, value: splits.coordinator.abortedAttempts }],
  );
}
