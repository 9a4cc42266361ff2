import type { Latencies } from '../../../base/slowness.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { Engine } from '../../../storage/engine/engine.ts';
import type { Log } from '../../../storage/log/log.ts';
import { LatencyWindow } from './latency-window.ts';
import { MIN_SLOW_MS, SLOW_RATIO, type Measurement } from './verdict.ts';

const INTERVAL_MS = 250;
/** While tables respond fast, they are probed only this often. */
const TABLE_PROBE_MS = 1000;
/** A process whose timers are late although it uses less than this share of a core is starved, not busy. */
const MAX_STARVED_CPU_SHARE = 0.25;
/** A stall of the event loop shows in the round-trip times for up to this many intervals. */
const STALL_INTERVALS = 36;

export interface LatencySamplerOptions {
  readonly clock: Clock;
  readonly tickMs: number;
  readonly log: Pick<Log, 'isWriting' | 'durableSequence' | 'statistics' | 'whenDurable'>;
  readonly engine: Pick<Engine, 'probeTables'>;
  readonly isDiskFull: () => boolean;
  readonly networkJitterMs: () => number;
}

/** Measures this node's latencies from Raft's ticks, so that no request pays for the measurement. */
export class LatencySampler {
  readonly #options: LatencySamplerOptions;
  readonly #loop: LatencyWindow;
  readonly #log: LatencyWindow;
  readonly #tables: LatencyWindow;
  /** The longest delay of a tick in each recent interval, newest first. */
  #stallsMs: number[] = [0];
  #tickedMs: number | null = null;
  #intervalStartMs = -Infinity;
  #cpuMs = 0;
  #durableSequence = 0;
  #probedMs = -Infinity;

  constructor(options: LatencySamplerOptions) {
    this.#options = options;
    this.#loop = new LatencyWindow(options.clock);
    this.#log = new LatencyWindow(options.clock);
    this.#tables = new LatencyWindow(options.clock);
  }

  /** Returns a measurement at the end of each interval. A pause of the process, however long, is one interval. */
  tick(): Measurement | null {
    const { clock, tickMs } = this.#options;
    const nowMs = clock.monotonicMs();
    const delayMs = Math.max(0, nowMs - (this.#tickedMs ?? nowMs) - tickMs);
    this.#tickedMs = nowMs;
    this.#loop.add(delayMs);
    this.#stallsMs[0] = Math.max(this.#stallsMs[0]!, delayMs);
    const measurement = nowMs - this.#intervalStartMs >= INTERVAL_MS ? this.#endInterval(nowMs) : null;
    this.#sampleLog();
    this.#probeTables(nowMs);
    return measurement;
  }

  /** The log needs no probe, because even an idle member of a cluster renews its clock bound every 1.5 s. */
  #sampleLog(): void {
    const { log } = this.#options;
    const hasWritten = log.durableSequence !== this.#durableSequence;
    this.#durableSequence = log.durableSequence;
    if (this.#log.isTiming) return;
    if (log.isWriting) this.#log.time(this.#whenWritten());
    // These writes began and ended between two ticks.
    else if (hasWritten) this.#log.add(0);
  }

  async #whenWritten(): Promise<void> {
    const { log } = this.#options;
    await log.whenDurable(log.statistics.records);
    this.#durableSequence = log.durableSequence;
  }

  /** Without probes, a node that has handed over its groups would read nothing, and would seem to have recovered. */
  #probeTables(nowMs: number): void {
    const pauseMs = this.#tables.latestMs < MIN_SLOW_MS.tables ? TABLE_PROBE_MS : INTERVAL_MS;
    if (this.#tables.isTiming || nowMs - this.#probedMs < pauseMs) return;
    this.#probedMs = nowMs;
    this.#tables.time(this.#options.engine.probeTables());
  }

  #endInterval(nowMs: number): Measurement {
    const { clock, isDiskFull, networkJitterMs } = this.#options;
    const cpuMs = clock.cpuMs?.() ?? 0;
    const isBusy = cpuMs - this.#cpuMs >= MAX_STARVED_CPU_SHARE * (nowMs - this.#intervalStartMs);
    this.#cpuMs = cpuMs;
    this.#intervalStartMs = nowMs;
    this.#stallsMs = [0, ...this.#stallsMs.slice(0, STALL_INTERVALS)];
    for (const window of [this.#loop, this.#log, this.#tables]) window.endInterval();
    const jitterMs = networkJitterMs();
    // Repeated stalls of this process look like jitter, both here and to the peers.
    const stallMs = this.#stallsMs.toSorted((a, b) => b - a)[1]!;
    const network = Math.max(jitterMs, stallMs);
    const sustained: Latencies = {
      cpu: isBusy ? 0 : this.#loop.sustainedMs,
      log: beyondLoopDelay(this.#log.sustainedMs, this.#loop.peakMs),
      tables: beyondLoopDelay(this.#tables.sustainedMs, this.#loop.peakMs),
      network: beyondLoopDelay(jitterMs, stallMs),
    };
    return {
      sustained,
      peaks: { cpu: this.#loop.peakMs, log: this.#log.peakMs, tables: this.#tables.peakMs, network },
      isDiskFull: isDiskFull(),
    };
  }
}

/** A busy event loop notices every completion late. A latency that this could explain does not count. */
function beyondLoopDelay(latencyMs: number, loopDelayMs: number): number {
  return latencyMs >= SLOW_RATIO * loopDelayMs ? latencyMs : 0;
}
