// A timeout that suits a rack is too short between regions: at 150 ms the reply is still on its way
// when it ends. So timeouts have two parts. A constant says how long the work may take, and the
// measured round trip is added for each exchange that the work needs.
//
// Pings measure the round trip, but they also wait while a process stalls. A stall only ever adds
// time, so the lowest of the last samples is the time of the network.

/** The round-trip times to add to timeouts. They are 0 on fast links, and for nodes that are not connected. */
export interface RoundTrips {
  toMs(nodeId: string): number;
  /** The time of the network alone, also on fast links. Infinity until it is measured. Not meant for timeouts. */
  fastestMs(nodeId: string): number;
  /** To the farthest node. */
  readonly longestMs: number;
}

/** The maximum round-trip time that is added to timeouts. Raft's election timeout is only twice as long. */
export const MAX_ROUND_TRIP_MS = 500;
/** Four seconds of pings. */
const SAMPLES = 8;

/** The last round trips of one connection. */
export class RoundTripSamples {
  readonly #samples: number[] = [];
  /** The round-trip time that is shown to operators. Null until measured. */
  medianMs: number | null = null;
  /** The time to add to timeouts. It remains 0 after the first sample, because a single sample may be a stall. */
  travelMs = 0;
  readonly #nearMs: number;
  #fastestMs = Infinity;

  /** A round trip below `nearMs` adds nothing to timeouts. */
  constructor(nearMs: number) {
    this.#nearMs = nearMs;
  }

  /** The fastest exchange of the connection, unless the link has become slow since then. */
  get fastestMs(): number {
    return Math.max(this.#fastestMs, this.travelMs);
  }

  /** Requests count too, because few pings of a busy node meet an idle peer. */
  responded(tookMs: number): void {
    this.#fastestMs = Math.min(this.#fastestMs, tookMs);
  }

  add(tookMs: number): void {
    this.responded(tookMs);
    if (this.#samples.push(tookMs) > SAMPLES) this.#samples.shift();
    const sorted = this.#samples.toSorted((a, b) => a - b);
    const lowestMs = sorted[0]!;
    this.medianMs = sorted[(sorted.length - 1) >> 1]!;
    const isFar = sorted.length > 1 && lowestMs >= this.#nearMs;
    this.travelMs = isFar ? Math.min(Math.ceil(lowestMs), MAX_ROUND_TRIP_MS) : 0;
  }
}
