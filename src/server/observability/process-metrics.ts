import type { EncryptionStatus } from '../../base/encryption-status.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Service } from '../../database/service/service.ts';
import { samplesBy } from './durations.ts';
import type { Metrics } from './metrics.ts';

export interface ObservedProcess {
  readonly service: Pick<Service, 'readiness'>;
  readonly clock: Pick<Clock, 'wallMs'>;
  readonly startedAtMs: () => number;
  /** The space of the file system with the data directory. */
  readonly diskSpace: () => Promise<{ readonly sizeBytes: number; readonly freeBytes: number }>;
}

/**
 * Adds metrics of the whole process. Where Prometheus' own clients have the same metric, it has
 * their name.
 */
export function observeProcess(metrics: Metrics, { service, clock, startedAtMs, diskSpace }: ObservedProcess): void {
  metrics.gaugeOf('cairn_ready', '1 while readyz responds with 200', () => {
    const { ready, connectionProblem = null } = service.readiness();
    return Number(ready && connectionProblem === null);
  });
  metrics.gaugeOf(
    'cairn_clock_seconds',
    "The machine's wall clock, in seconds since 1970",
    () => clock.wallMs() / 1000,
  );
  metrics.gauge(
    'cairn_disk_bytes',
    'Size and free space of the file system of the data directory',
    ['kind'],
    async () => {
      // A broken disk must not hide the other metrics.
      const space = await diskSpace().catch(() => null);
      if (space === null) return [];
      const { sizeBytes, freeBytes } = space;
      return samplesBy('kind', { size: sizeBytes, free: freeBytes });
    },
  );
  metrics.gaugeOf(
    'process_start_time_seconds',
    'When the process started, in seconds since 1970',
    () => startedAtMs() / 1000,
  );
  metrics.gaugeOf('process_resident_memory_bytes', 'Resident memory', () => residentBytes());
  metrics.counterOf('process_cpu_seconds_total', 'CPU time of all threads, in seconds', () => {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1e6;
  });
}

let lastResidentBytes = 0;

/**
 * Node reads the resident size from a file, which fails while the process has no free descriptor.
 */
export function residentBytes(): number {
  try {
    lastResidentBytes = process.memoryUsage.rss();
  } catch {
    // The previous value is close enough.
  }
  return lastResidentBytes;
}

/** Adds the ids of this node's keys, and how much of its data directory is still to rewrite. */
export function observeEncryption(metrics: Metrics, status: () => EncryptionStatus): void {
  metrics.gauge(
    'cairn_encryption_key',
    'Always 1; the label is the id of the encryption key with which this node encrypts new files, ' +
      'or "plain" without encryption',
    ['key'],
    () => [{ labels: { key: status().key }, value: 1 }],
  );
  metrics.gauge(
    'cairn_encryption_needed_key',
    "1 for each encryption key that this node needs to read its files; the label is the key's id",
    ['key'],
    () => status().neededKeys.map((key) => ({ labels: { key }, value: 1 })),
  );
  metrics.gaugeOf(
    'cairn_encryption_left_bytes',
    'Bytes of files that still have to be rewritten after a change of the encryption key',
    () => status().bytesLeft,
  );
}
