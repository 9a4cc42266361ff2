import type { HistorySample } from '../../base/cluster-json.ts';
import { peerWire } from '../../encoding/codec/peer-protocol.ts';
import { every } from '../../replication/cluster/jobs.ts';
import { jsonCodec, NOTHING, type Rpc } from '../../replication/peers/rpc.ts';
import type { Clock, Timer } from '../../ports/clock.ts';
import { quantileMs } from './durations.ts';
import type { Traffic, TrafficTotals } from './request-metrics.ts';

/** What a node measures all the time. */
export interface NodeGauges extends Pick<HistorySample, 'logBytes' | 'tableBytes' | 'memoryBytes'> {
  /** The bytes that compactions have written since the node has opened. */
  readonly compactedBytes: number;
  /** Covers the time since the previous sample. Null without a measurement. */
  readonly loopDelayP99Ms: number | null;
}

/** An item of `GET /api/v1/cluster/history`. */
export interface NodeHistory {
  readonly nodeId: string;
  readonly samples: readonly HistorySample[];
}

export const HISTORY: Rpc<null, NodeHistory> = {
  number: peerWire.Rpc.HISTORY,
  request: NOTHING,
  response: jsonCodec('the history of a node', ({ samples }) => Array.isArray(samples)),
};

export interface MetricsHistoryOptions {
  readonly clock: Pick<Clock, 'wallMs' | 'monotonicMs' | 'setTimer'>;
  readonly traffic: Pick<Traffic, 'totals'>;
  readonly gauges: () => NodeGauges;
  readonly diskSpace: () => Promise<{ readonly freeBytes: number }>;
}

export const STEP_SECONDS = 10;
const MAX_SAMPLES = 3600 / STEP_SECONDS;

interface Totals extends TrafficTotals {
  readonly atMs: number;
  readonly compactedBytes: number;
}

/**
 * The last hour of this node, in memory. A sample is the difference of counters that exist anyway.
 */
export class MetricsHistory {
  /** The oldest comes first. */
  readonly samples: HistorySample[] = [];
  readonly #options: MetricsHistoryOptions;
  #before: Totals;
  #freeBytes: number | null = null;
  readonly #timer: Timer;

  constructor(options: MetricsHistoryOptions) {
    this.#options = options;
    this.#before = this.#totals(options.gauges());
    this.#askDisk();
    this.#timer = every(options.clock, STEP_SECONDS * 1000, () => {
      if (this.samples.length === MAX_SAMPLES) this.samples.shift();
      this.samples.push(this.#sample());
      this.#askDisk();
    });
  }

  close(): void {
    this.#timer.cancel();
  }

  #totals({ compactedBytes }: NodeGauges): Totals {
    return { ...this.#options.traffic.totals(), compactedBytes, atMs: this.#options.clock.monotonicMs() };
  }

  #sample(): HistorySample {
    const gauges = this.#options.gauges();
    const before = this.#before;
    const now = this.#totals(gauges);
    this.#before = now;
    const seconds = (now.atMs - before.atMs) / 1000;
    const rate = (count: number): number => rounded(count / seconds);
    const reads = now.reads.map((count, i) => count - before.reads[i]!);
    const writes = now.writes.map((count, i) => count - before.writes[i]!);
    const { logBytes, tableBytes, memoryBytes, loopDelayP99Ms } = gauges;
    return {
      at: new Date(this.#options.clock.wallMs()).toISOString(),
      requests: { reads: rate(sum(reads)), writes: rate(sum(writes)) },
      latencyMs: {
        readP50: rounded(quantileMs(reads, 0.5)),
        readP99: rounded(quantileMs(reads, 0.99)),
        writeP50: rounded(quantileMs(writes, 0.5)),
        writeP99: rounded(quantileMs(writes, 0.99)),
      },
      errors: rate(now.errors - before.errors),
      logBytes,
      tableBytes,
      freeBytes: this.#freeBytes,
      memoryBytes,
      loopDelayP99Ms: rounded(loopDelayP99Ms),
      compactedBytes: rate(increase(before.compactedBytes, now.compactedBytes)),
    };
  }

  /**
   * Reads the free space for the next sample. A disk that does not answer until then must not stop
   * the history.
   */
  #askDisk(): void {
    this.#freeBytes = null;
    this.#options.diskSpace().then(
      ({ freeBytes }) => {
        this.#freeBytes = freeBytes;
      },
      () => {},
    );
  }
}

/** A counter that has fallen has begun again at 0. */
function increase(before: number, now: number): number {
  return now < before ? now : now - before;
}

function sum(counts: Float64Array): number {
  return counts.reduce((total, count) => total + count, 0);
}

function rounded(value: number): number;
function rounded(value: number | null): number | null;
function rounded(value: number | null): number | null {
  return value === null ? null : Math.round(value * 100) / 100;
}
