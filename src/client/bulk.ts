// The calls of the `cairn` command that pass bytes between a file and a connection without making objects of them.
// They are no part of the published client.

import type { PutSpans } from '../encoding/codec/client-hot-codec.ts';
import { sendBatch, sendPuts } from './batch.ts';
import { CALLS_OF, NO_OPTIONS } from './calls.ts';
import type { BinaryClient } from './client.ts';
import { rangeItem } from './fields.ts';
import { updateOne } from './filtered-write.ts';
import type { BatchOperation, CountOptions, RangePageOptions } from './options.ts';
import { queryPage, rangePage } from './pages.ts';
import { rawPage } from './query-page.ts';
import type { QueryPageOptions } from './query-types.ts';
import { pagesOf } from './range.ts';
import type { BatchResult, Page, RawRangeItem } from './results.ts';
import type { UpdateOneOptions } from './typed-update.ts';

/** Has either lines or items. A node sends items where lines would not fit, as for a large raw value. */
export interface ExportPage {
  /** Whole lines of an export, each with its line feed. */
  readonly lines: Uint8Array;
  readonly items: readonly RawRangeItem[];
  readonly count: number;
}

/** Works like `rangeRaw`. */
export async function* exportPages(client: BinaryClient, keys: CountOptions): AsyncGenerator<ExportPage> {
  for await (const { lines, lineCount, items } of pagesOf(CALLS_OF.get(client)!, keys, { lines: true })) {
    yield { lines, items: items.map(rangeItem), count: lineCount + items.length };
  }
}

/** Works like `rangePage`, but returns the stored bytes. */
export function rawRangePage(
  client: BinaryClient,
  options: RangePageOptions,
  keysOnly: boolean,
): Promise<Page<RawRangeItem>> {
  return rangePage(CALLS_OF.get(client)!, options, rangeItem, keysOnly);
}

/** Works like `updateOne`, but returns the stored bytes. */
export function rawUpdateOne(client: BinaryClient, options: UpdateOneOptions): Promise<RawRangeItem | null> {
  return updateOne(CALLS_OF.get(client)!, options, rangeItem);
}

/** Works like `queryPage`, but returns the stored bytes. */
export function rawQueryPage(client: BinaryClient, options: QueryPageOptions): Promise<Page<RawRangeItem>> {
  return queryPage(CALLS_OF.get(client)!, options, rawPage);
}

/** Returns a revision for `at` that includes every acknowledged write. The user must be able to read `prefix`. */
export async function currentReadTimestamp(client: BinaryClient, prefix: string): Promise<number> {
  const pages = pagesOf(CALLS_OF.get(client)!, { prefix, limit: 1 }, { keysOnly: true, everywhere: true });
  let timestamp = 0;
  for await (const { revision } of pages) timestamp = revision;
  return timestamp;
}

/** The stale reads of this client show all changes up to the revision from now on. */
export function demandRevision(client: BinaryClient, revision: number): void {
  CALLS_OF.get(client)!.consistency.demand(revision);
}

/**
 * Works like `batch`, but resolves even if operations have failed, with their errors among the results. The caller
 * retries the operations that were not executed, because an import waits for longer than the deadline of a call.
 */
export async function tryBatch(client: BinaryClient, operations: readonly BatchOperation[]): Promise<BatchResult[]> {
  return sendBatch(CALLS_OF.get(client)!, operations, NO_OPTIONS, 'caller');
}

/** Works like `tryBatch`. The values must be JSON, and the keys must differ. */
export async function putSpans(client: BinaryClient, puts: readonly PutSpans[]): Promise<BatchResult[]> {
  return sendPuts(CALLS_OF.get(client)!, puts);
}
