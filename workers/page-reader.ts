import { performance } from 'node:perf_hooks';
import { parentPort } from 'node:worker_threads';
import { assert } from '../src/base/assert.ts';
import { descriptorLimit } from '../src/platform/disk/descriptor-reserve.ts';
import { ReaderThreadDisk } from '../src/platform/disk/node-disk.ts';
import type { PageMessage } from '../src/storage/engine/pages/page-protocol.ts';
import { PageReader } from '../src/storage/engine/pages/page-reader.ts';

/** Under a low limit, four threads then take at most a sixteenth of the descriptors. */
const DESCRIPTOR_SHARE = 1 / 64;

const port = parentPort;
assert(port !== null, 'workers/page-reader.ts runs in a worker thread');
const reader = new PageReader(
  new ReaderThreadDisk(),
  () => performance.now(),
  (page) => port.postMessage(page, page === null ? [] : [page.buffer]),
  Math.ceil(DESCRIPTOR_SHARE * descriptorLimit()),
);
port.on('message', (message: PageMessage | null) => {
  if (message !== null) return reader.handle(message);
  reader.close();
  port.close();
});
