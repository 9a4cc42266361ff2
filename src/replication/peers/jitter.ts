/** Eight seconds of pings. */
const SAMPLES = 16;

/**
 * Detects packet loss, which TCP turns into irregular delays. The samples outlast a connection, because heavy loss
 * breaks connections.
 */
export class Jitter {
  /** The round-trip time of each recent ping, or how long the ping has waited in vain. */
  readonly #samples: number[] = [];
  #isTiming = false;

  /** How far the second longest round trip exceeds twice the shortest. Distance and a single outage do not count. */
  get ms(): number {
    const sorted = this.#samples.filter((sample) => sample > 0).sort((a, b) => a - b);
    return sorted.length < 2 ? 0 : Math.max(0, sorted.at(-2)! - 2 * sorted[0]!);
  }

  /** A ping behind a backlog is not timed, because a saturated link is not faulty. */
  pinged(hasBacklog: boolean): void {
    this.#isTiming = !hasBacklog;
    if (this.#samples.push(0) > SAMPLES) this.#samples.shift();
  }

  /** The latest ping has taken at least this long. */
  waited(elapsedMs: number, isAnswered: boolean): void {
    const last = this.#samples.length - 1;
    // A ping that is still under way must not lower the shortest round trip.
    const isOverdue = this.#samples.some((sample) => sample > 0 && sample < elapsedMs);
    if (this.#isTiming && (isAnswered || isOverdue)) this.#samples[last] = elapsedMs;
  }
}
