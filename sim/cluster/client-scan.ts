import { ByteWriter } from '../../src/encoding/codec/items/byte-writer.ts';
import { writeItemLines } from '../../src/encoding/codec/items/item-line.ts';
import type { StoredItem as ServiceItem } from '../../src/encoding/codec/versions.ts';
import type { Scan, ScanOptions } from '../../src/database/reads/scan.ts';
import { lineText, storedText } from '../checkers/operation.ts';
import type { ScanItem } from '../checkers/scan.ts';
import type { ScanOutcome, ScanRange } from './cluster-client.ts';
import type { ClientCalls } from './front-door.ts';
import { InvariantViolation } from '../checkers/invariant-violation.ts';
import { collectItems, countItems } from '../../src/database/reads/scan-items.ts';

const MAX_PAGE_BYTES = 1 << 20;

interface Page {
  readonly at: number;
  readonly items: readonly ScanItem[];
  readonly done: boolean;
}

/** Asks any node for a page, as clients with a cursor do. Null if it did not answer. */
export type AskAnyNode = (ask: (service: ClientCalls) => Promise<Page>) => Promise<Page | null>;

/** Reads a range page by page at the read timestamp of the first page, or as one export. */
export async function scanPages(askAnyNode: AskAnyNode, range: ScanRange, isExport: boolean): Promise<ScanOutcome> {
  const { endKey, pageLimit } = range;
  const items: ScanItem[] = [];
  let { at } = range;
  let { startKey } = range;
  for (;;) {
    const from = startKey;
    const page = await askAnyNode((service) =>
      isExport
        ? readExport(service, rangeOf(from, endKey, at))
        : readPage(service, rangeOf(from, endKey, at), pageLimit),
    );
    if (page === null) break;
    at = page.at;
    items.push(...page.items);
    if (page.done) return { kind: 'snapshot', at, items, coveredTo: endKey };
    startKey = `${items.at(-1)!.key}\0`;
  }
  if (at === null || items.length === 0) return { kind: 'failed' };
  return { kind: 'snapshot', at, items, coveredTo: startKey };
}

function rangeOf(startKey: string, endKey: string | null, at: number | null): ScanOptions {
  return {
    startKey: Buffer.from(startKey),
    endKey: endKey === null ? null : Buffer.from(endKey),
    reverse: false,
    keysOnly: false,
    at: at ?? 0,
  };
}

/**
 * Reads the range as lines, and counts it at the same timestamp. The checkers of scans judge the lines, and the count
 * must equal their number.
 */
async function readExport(service: ClientCalls, range: ScanOptions): Promise<Page> {
  const lines = new ByteWriter(1024);
  const scan = await service.openScan({ ...range, lines: true });
  const at = scan.revision;
  let counting: Scan | null = null;
  try {
    while (!scan.done) await scan.read(2, MAX_PAGE_BYTES, (item) => writeItemLines(lines, item, false));
    const items = Buffer.from(lines.view())
      .toString()
      .split('\n')
      .slice(0, -1)
      .map((line) => {
        const json = JSON.parse(line) as ScanItem;
        return { key: json.key, value: lineText(json)!, revision: json.revision };
      });
    counting = await service.openScan({ ...range, at, keysOnly: true, countOnly: true });
    let keys = 0;
    while (!counting.done) for (const { count = 1 } of await countItems(counting)) keys += count;
    if (keys !== items.length) {
      throw new InvariantViolation('pieces-show-the-timestamp', `${keys} keys and ${items.length} lines at ${at}`);
    }
    return { at, items, done: true };
  } finally {
    scan.close();
    counting?.close();
  }
}

async function readPage(service: ClientCalls, range: ScanOptions, limit: number): Promise<Page> {
  const scan = await service.openScan(range);
  try {
    const found: ServiceItem[] = [];
    while (found.length < limit && !scan.done)
      found.push(...(await collectItems(scan, limit - found.length, MAX_PAGE_BYTES)));
    const items = found.map(({ key, value, revision }) => ({
      key: Buffer.from(key).toString(),
      value: storedText(value),
      revision,
    }));
    return { at: scan.revision, items, done: scan.done };
  } finally {
    scan.close();
  }
}
