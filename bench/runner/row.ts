/** One line of the result: what was measured, against what, and the bars it has to clear. */
export interface Figure {
  readonly name: string;
  readonly title: string;
  /** The name of the reference, or a remark when there is none. */
  readonly against: string;
  /** The result: a ratio to the reference, or a figure of its own. */
  readonly value: number;
  readonly unit: 'x' | 'µs' | 'ms' | 's' | 'MB' | 'GB' | '/s' | '';
  /** Null for a figure that is only reported. */
  readonly bar: Bar | null;
  readonly ours: Series;
  readonly reference: Series | null;
  readonly load?: LoadDetails;
  /** The CPU times from which a rate was computed. */
  readonly costs?: readonly Series[];
  /** Why the figure does not count. Such a figure is shown, but is not compared with its bar. */
  readonly flaw?: string | undefined;
}

/** What was observed beside a rate, over all rounds. */
export interface LoadDetails {
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** The CPU time of all threads of the node for one request. */
  readonly cpuMicroseconds: number;
  /** The share of the time, from 0 to 1, in which the load generator did not wait for the node. */
  readonly generatorBusyShare: number;
  /** The machine, Node.js and the HTTP server. */
  readonly setup: string;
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
  /** The share of a core that the load generator took in each round. */
  readonly generatorCores?: readonly number[];
}

/** How thoroughly to measure, and where. */
export interface Bench {
  /** Only check that everything runs. The figures mean little. */
  readonly quick: boolean;
  readonly rounds: number;
  readonly seconds: number;
  /** An empty folder for this row or its group, on the disk that is measured. */
  readonly folder: string;
  /** The size of the partition that a node joins, in GB. */
  readonly partitionGigabytes: number;
  /** The size of a large store, if the user has chosen one. */
  readonly keys: number | undefined;
  /** The partition count of all nodes, if the user has chosen one. */
  readonly partitions?: number | undefined;
  /** The full hash of the commit of `--against`. */
  readonly against?: string | undefined;
  /** Whether the run needs the figure with this name. A row may skip the other figures to save time. */
  readonly wants: (figure: string) => boolean;
  /** Prints and saves a figure at once. The figure is kept even if the row fails later. */
  readonly report: (figure: Figure) => void;
  /** Prints progress on stderr. */
  readonly say: (text: string) => void;
}

export interface Row {
  readonly name: string;
  /** Other names that --only accepts. */
  readonly aliases?: readonly string[];
  readonly title: string;
  /** Runs only with --long, or when --only names it. */
  readonly isLong?: true;
  /** Consecutive rows of a group share their folder, and their servers keep running between them. */
  readonly group?: string;
  /** Rejects with Unavailable when this machine lacks a tool. */
  readonly run: (bench: Bench) => Promise<readonly Figure[]>;
}

/** A tool or peer is not installed. The row is skipped, which is no failure. */
export class Unavailable extends Error {
  override readonly name = 'Unavailable';
}
