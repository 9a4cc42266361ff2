import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Metrics } from '../../../src/server/observability/metrics.ts';
import { observeProcess } from '../../../src/server/observability/process-metrics.ts';

test('the process tells whether it is ready, its clock, its disk, its memory and its CPU time', async () => {
  const metrics = new Metrics();
  observeProcess(metrics, {
    service: { readiness: () => ({ ready: true, checks: [] }) },
    clock: { wallMs: () => 1500 },
    startedAtMs: () => 1000,
    diskSpace: () => Promise.resolve({ sizeBytes: 100, freeBytes: 40 }),
  });
  const text = await metrics.text();
  for (const sample of [
    'cairn_ready 1',
    'cairn_clock_seconds 1.5',
    'cairn_disk_bytes{kind="size"} 100',
    'cairn_disk_bytes{kind="free"} 40',
    'process_start_time_seconds 1',
  ]) {
    assert.ok(text.includes(`\n${sample}\n`), `expected ${sample} in\n${text}`);
  }
  assert.match(text, /\nprocess_resident_memory_bytes [1-9]\d{6,}\n/);
  assert.match(text, /\nprocess_cpu_seconds_total \d*\.?\d+\n/);
});

test('a disk that does not answer takes no other metric away', async () => {
  const metrics = new Metrics();
  observeProcess(metrics, {
    service: { readiness: () => ({ ready: false, checks: [] }) },
    clock: { wallMs: () => 0 },
    startedAtMs: () => 0,
    diskSpace: () => Promise.reject(new Error('EIO')),
  });
  const text = await metrics.text();
  assert.match(text, /\ncairn_ready 0\n/);
  assert.doesNotMatch(text, /\ncairn_disk_bytes\{/);
});
