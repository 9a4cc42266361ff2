/** Upper bounds of the buckets. Each is twice the one before: 0.0625 ms to 8.2 s. */
const FIRST_BOUND_MS = 0.0625;
const BUCKET_BOUNDS_MS: readonly number[] = Array.from({ length: 18 }, (_, i) => FIRST_BOUND_MS * 2 ** i);
const BUCKETS = BUCKET_BOUNDS_MS.length + 1;

/** One value of a metric. */
export interface Sample {
  readonly labels: Readonly<Record<string, string | number>>;
  readonly value: number;
}

/** Returns one sample for each member of `values`, with the name of the member as the value of `label`. */
export function samplesBy(label: string, values: Readonly<Record<string, number>>): Sample[] {
  return Object.entries(values).map(([name, value]) => ({ labels: { [label]: name }, value }));
}

/** One value of a histogram or a summary, such as a bucket or the sum. */
export interface FinishedSample extends Sample {
  /** Default: the name of the metric. */
  readonly metricName?: string;
}

/** A histogram of durations. */
export class Durations {
  readonly #buckets = new Float64Array(BUCKETS);
  #sumMs = 0;

  /** Counts `count` requests that took this long each. */
  observe(milliseconds: number, count = 1): void {
    let bucket = 0;
    for (let bound = FIRST_BOUND_MS; milliseconds > bound && bucket < BUCKETS - 1; bound *= 2) bucket++;
    this.#buckets[bucket]! += count;
    this.#sumMs += milliseconds * count;
  }

  /** Adds the counts to `totals`, which has one element for each bucket. */
  addTo(totals: Float64Array): void {
    for (let bucket = 0; bucket < BUCKETS; bucket++) totals[bucket]! += this.#buckets[bucket]!;
  }

  samples(name: string, labels: Record<string, string>): FinishedSample[] {
    const samples: FinishedSample[] = [];
    let cumulative = 0;
    for (const [bucket, count] of this.#buckets.entries()) {
      cumulative += count;
      const le = bucket < BUCKETS - 1 ? BUCKET_BOUNDS_MS[bucket]! / 1000 : '+Inf';
      samples.push({ metricName: `${name}_bucket`, labels: { ...labels, le }, value: cumulative });
    }
    if (cumulative === 0) return [];
    samples.push({ metricName: `${name}_sum`, labels, value: this.#sumMs / 1000 });
    samples.push({ metricName: `${name}_count`, labels, value: cumulative });
    return samples;
  }
}

/** Returns empty totals for `Durations.addTo`. */
export function noCounts(): Float64Array {
  return new Float64Array(BUCKETS);
}

/** Estimates a quantile by interpolating within its bucket. Returns null if there was no request. */
export function quantileMs(counts: Float64Array, quantile: number): number | null {
  const total = counts.reduce((sum, count) => sum + count, 0);
  if (total === 0) return null;
  let left = total * quantile;
  const bucket = counts.findIndex((count) => (left -= count) <= 0);
  if (bucket === -1 || bucket === BUCKETS - 1) return BUCKET_BOUNDS_MS.at(-1)!;
  const above = BUCKET_BOUNDS_MS[bucket]!;
  const below = bucket === 0 ? 0 : above / 2;
  return above + ((above - below) * left) / counts[bucket]!;
}
