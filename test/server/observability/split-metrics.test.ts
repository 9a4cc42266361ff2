import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SplitJson } from '../../../src/base/split-json.ts';
import { Metrics } from '../../../src/server/observability/metrics.ts';
import { observeSplits } from '../../../src/server/observability/split-metrics.ts';

async function samplesOf(split: SplitJson | null): Promise<string[]> {
  const metrics = new Metrics();
  const planned = { partitions: 4, reason: 'nodes', message: '', beginsAt: new Date(120_000).toISOString() } as const;
  const splits = {
    status: { partitions: 2, automatic: true, split, ...(split === null && { planned }) },
    space: { neededBytes: 50, freeBytes: 60 },
    localProgress: { copiedBytes: 10, totalBytes: 30 },
    coordinator: { abortedAttempts: 3 },
  };
  observeSplits(metrics, 'c', splits, { wallMs: () => 90_000 });
  return (await metrics.text()).split('\n').filter((line) => /^cairn_(split|partitions)/.test(line));
}

test('the metrics have the stage, age and progress of a split', async () => {
  const requestedAt = new Date(30_000).toISOString();
  assert.deepEqual(await samplesOf({ partitions: 4, stage: 'copying', isAutomatic: true, requestedAt }), [
    'cairn_partitions 2',
    'cairn_split_stage{cluster_id="c",stage="waiting"} 0',
    'cairn_split_stage{cluster_id="c",stage="copying"} 1',
    'cairn_split_stage{cluster_id="c",stage="switching"} 0',
    'cairn_split_age_seconds{cluster_id="c"} 60',
    'cairn_split_bytes{cluster_id="c",kind="copied"} 10',
    'cairn_split_bytes{cluster_id="c",kind="total"} 30',
    'cairn_split_planned_timestamp_seconds 0',
    'cairn_split_needed_disk_bytes 50',
    'cairn_split_aborted_attempts_total{cluster_id="c"} 3',
  ]);
  assert.ok((await samplesOf(null)).includes('cairn_split_planned_timestamp_seconds 120'));
  assert.ok((await samplesOf(null)).includes('cairn_split_age_seconds{cluster_id="c"} 0'));
});
