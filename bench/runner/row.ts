/** One line of the result: what was measured, against what, and the bars it has to clear. */
export interface Figure {
  readonly name: string;
  readonly title: string;
  /** The name of the reference, or a remark when there is none. */
  readonly against: string;
  /** The result: a ratio to the reference, or a figure of its own. */
  readonly value: number;
  readonly unit: 'x' | 'ms' | 's' | 'MB' | '/s';
  /** Null for a figure that is only reported. */
  readonly bar: Bar | null;
  readonly ours: Series;
  readonly reference: Series | null;
}

export interface Bar {
  /** The least that is acceptable. */
  readonly reach: number;
  /** The goal. */
  readonly aim: number;
  readonly better: 'higher' | 'lower';
  /** Missing `reach` is no failure. */
  readonly stretch?: true;
}

/** One number for each round. */
export interface Series {
  readonly name: string;
  readonly unit: string;
  readonly rounds: readonly number[];
}

/** How thoroughly to measure, and where. */
export interface Bench {
  /** Only check that everything runs. The figures mean little. */
  readonly quick: boolean;
  readonly rounds: number;
  readonly seconds: number;
  /** An empty folder for this row, on the disk that is measured. */
  readonly folder: string;
  /** How much the long fill writes, in GB (10^9 bytes) of keys and values. */
  readonly fillGigabytes: number;
  /** Prints progress on stderr. */
  readonly say: (text: string) => void;
}

export interface Row {
  readonly name: string;
  readonly title: string;
  /** Runs only with --long, or when --only names it. */
  readonly isLong?: true;
  /** Rejects with Unavailable when this machine lacks a tool. */
  readonly run: (bench: Bench) => Promise<readonly Figure[]>;
}

/** A tool or peer is not installed. The row is skipped, which is no failure. */
export class Unavailable extends Error {
  override readonly name = 'Unavailable';
}
