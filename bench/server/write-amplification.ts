import { binaryLoad, buildBinaryLoad } from '../runner/binary-load.js';
import { metric, settle, startCairn } from '../runner/cairn-node.js';
import type { Bench, Figure, Row } from '../runner/row.js';

/** As in bench/load/cairn-load.c. */
const KEY_BYTES = 16;
const VALUE_BYTES = 100;
const BYTES_PER_GB = 1e9;

/**
 * Writes random keys with values that don't compress, then waits for all flushes and compactions.
 * Divides the bytes that the node wrote, its log included, by the bytes of keys and values. The
 * node's own metrics count them: the kernel counts a synced write of some KB as a whole large page,
 * 20 times what reaches the device.
 */
async function run({ folder, fillGigabytes, say }: Bench): Promise<readonly Figure[]> {
  buildBinaryLoad();
  const writes = Math.ceil((fillGigabytes * BYTES_PER_GB) / (KEY_BYTES + VALUE_BYTES));
  const node = await startCairn(folder);
  const { perSecond } = await binaryLoad({
    ...{ op: 'put', port: node.clientPort, connections: 16, pipeline: 64, valueBytes: VALUE_BYTES, randomValues: true },
    ...{ keys: writes, requests: writes },
  });
  say(`${writes.toLocaleString('en')} writes at ${Math.round(perSecond).toLocaleString('en')}/s`);
  await settle(node);
  const log = await metric(node, 'cairn_log_written_bytes_total');
  const flushed = await metric(node, 'cairn_flushed_bytes_total');
  const compacted = await metric(node, 'cairn_compaction_written_bytes_total');
  const put = writes * (KEY_BYTES + VALUE_BYTES);
  const gigabytes = (bytes: number): string => (bytes / BYTES_PER_GB).toFixed(2);
  const parts = `log ${gigabytes(log)} GB, flushes ${gigabytes(flushed)} GB, compactions ${gigabytes(compacted)} GB`;
  say(`put ${gigabytes(put)} GB; ${parts}`);
  await node.child.stop();
  const value = (log + flushed + compacted) / put;
  return [
    {
      name: 'write-amplification',
      title: `write amplification, ${fillGigabytes} GB random fill, log included`,
      against: parts,
      value,
      unit: 'x',
      bar: { reach: 12, aim: 8, better: 'lower' },
      ours: { name: 'written', unit: 'GB', rounds: [(log + flushed + compacted) / BYTES_PER_GB] },
      reference: null,
    },
  ];
}

export const writeAmplification: Row = {
  name: 'write-amplification',
  title: 'bytes written over bytes put, random fill',
  isLong: true,
  run,
};
