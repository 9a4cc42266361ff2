import { revisionAtMs } from '../../../../base/times.ts';
import type { Line } from '../operation-sender.ts';
import type { Decimal } from '../table/column-type.ts';

/** One key of a file. `number` is the line in which it begins, and `bytes` about its size. */
export interface Item extends Line {
  /** Counts the items of an array or an object from 1: they may all be in one line. */
  readonly ordinal?: number;
  /** The lease of an etcd key, if the line records it. */
  readonly lease?: bigint;
}

/** The options of `cairn import` that say how a file is read. */
export interface ReadOptions {
  /** Absent if the content decides. */
  readonly format?: string;
  /** Makes the keys of plain records (key-template.ts). */
  readonly key?: string;
  /** The path to a list of records inside an object (record-lists.ts). */
  readonly records?: string;
  readonly partial?: true;
  readonly leased?: 'keep' | 'skip';
  /** What happens to MongoDB's type wrappers (extended-json.ts). */
  readonly extendedJson?: 'unwrap' | 'keep';
  readonly delimiter?: string;
  readonly decimal?: Decimal;
  /** The columns that stay text. Each entry is a name, or several between commas. */
  readonly text?: readonly string[];
  /** The columns whose cells are JSON, in the notation of `text`. */
  readonly json?: readonly string[];
  /** The columns of formatted or missing numbers, in the notation of `text`. */
  readonly number?: readonly string[];
  /** The names for a table without a header, between commas. */
  readonly columns?: string;
  readonly literalQuotes?: true;
  /** Items that begin before this line are dropped. A reader may yield them or not. */
  readonly fromLine: number;
}

export interface Source {
  /** The text from its first byte on, in UTF-8 without a byte order mark. It can be read once. */
  readonly chunks: AsyncIterable<Buffer>;
  /** Reads the same text once more. Null for a pipe. */
  readonly again: (() => AsyncIterable<Buffer>) | null;
  /** Tells the user of what is lost or doubtful. Only the first text of each `kind` is shown. */
  readonly warn: (kind: string, text: string) => void;
  /** Tells the user how the content was recognized. */
  readonly sayReadAs?: (title: string) => void;
}

export interface Format {
  /** Messages call the format this: "an export of Consul". */
  readonly title: string;
  /**
   * Options that only some formats have, as commander names them. With another format they are
   * refused.
   */
  readonly options: readonly (keyof ReadOptions)[];
  /**
   * Takes bounded memory. Yields the items before a mistake, then throws a UsageError that names
   * its line. Items that are at hand together may come as an array, which saves a promise for each.
   */
  readonly read: (source: Source, options: ReadOptions) => AsyncIterable<Item | Item[]>;
}

/** Revisions are timestamps. Cairn assigned none below this number, which excludes dates such as 20270102093000. */
const MIN_REVISION = 1e14;
/** A cluster's clock may have been ahead. Unix times in microseconds are further ahead than this. */
const MAX_CLOCK_LEAD_MS = 2 * 365 * 86_400_000;

/** Whether Cairn can have assigned the revision. Other programs have members and columns of that name too. */
export function isCairnRevision(revision: number): boolean {
  return revision >= MIN_REVISION && revision <= revisionAtMs(Date.now() + MAX_CLOCK_LEAD_MS);
}

/** "line 7", or "line 1, item 5031". */
export function positionText({ number, ordinal }: Pick<Item, 'number' | 'ordinal'>): string {
  return ordinal === undefined ? `line ${number}` : `line ${number}, item ${ordinal}`;
}
