import { GroupedKeys } from '../../../../base/key-groups.js';
import type { ItemView } from '../../../../encoding/codec/versions.js';
import type { Scan } from '../../../../database/reads/scan.js';
import type { ByteWriter } from '../../../../encoding/codec/items/byte-writer.js';
import type { Exchange } from '../exchange.js';
import { CHUNK_BYTES, streamLines } from './line-stream.js';
import { writeItemLines } from '../../../../encoding/codec/items/item-line.js';
import { groupObject } from '../../../../encoding/codec/items/list-item.js';
import { stalenessHeader } from '../request/query.js';
import type { RangeRequest } from '../request/range-query.js';

const CHUNK_ITEMS = 1000;

/** Sends a whole range. The last line is {"done":true,"count","revision"}. */
export function streamRange(exchange: Exchange, range: RangeRequest, scan: Scan, writer: ByteWriter): Promise<void> {
  const limit = range.hasLimit ? range.limit : Number.MAX_SAFE_INTEGER;
  let count = 0;
  const groups = range.scan.groups === undefined ? null : new GroupedKeys(range.scan.groups);
  const take = (item: ItemView): void => {
    const { key, keyStart, keyLength } = item;
    const group = groups?.next(key.subarray(keyStart, keyStart + keyLength)) ?? null;
    if (group === 'again') return;
    if (group === null) count += writeItemLines(writer, item, range.scan.keysOnly);
    else {
      writer.utf8(`${groupObject(group)}\n`);
      count++;
    }
  };
  const staleness = stalenessHeader(range.isStale, scan.stalenessMs);
  const disposition = range.isDownload ? '\r\nContent-Disposition: attachment' : '';
  return streamLines(exchange, writer, staleness + disposition, async (flush) => {
    while (!scan.done && count < limit) {
      await scan.read(Math.min(CHUNK_ITEMS, limit - count), CHUNK_BYTES, take);
      if (!(await flush())) return;
    }
    writer.ascii(`{"done":true,"count":${count},"revision":${scan.revision}}\n`);
  });
}
