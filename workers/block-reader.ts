import { performance } from 'node:perf_hooks';
import { parentPort } from 'node:worker_threads';
import { assert } from '../src/base/assert.ts';
import { ReadLoop, type ReadLoopJob } from '../src/storage/engine/block-reader/read-loop.ts';
import {
  SharedSlots,
  WORD_ASLEEP,
  WORD_REQUESTS,
  WORD_READER_STOP,
} from '../src/storage/engine/block-reader/shared-slots.ts';
import { ReaderThreadDisk } from '../src/platform/disk/node-disk.ts';

/** Answers requests until it is told to stop, and sleeps while there are none. */
function run(job: ReadLoopJob, tell: () => void): void {
  const { words } = new SharedSlots(job.slots);
  const loop = new ReadLoop(job, new ReaderThreadDisk(), () => performance.now(), tell);
  while (Atomics.load(words, WORD_READER_STOP) === 0) {
    if (loop.step()) continue;
    // Set before the last look for requests: whoever publishes one after that wakes this thread.
    Atomics.store(words, WORD_ASLEEP, 1);
    const requests = Atomics.load(words, WORD_REQUESTS);
    if (!loop.step()) Atomics.wait(words, WORD_REQUESTS, requests);
    Atomics.store(words, WORD_ASLEEP, 0);
  }
  loop.close();
}

const port = parentPort;
assert(port !== null, 'workers/block-reader.ts runs in a worker thread');
port.once('message', (job: ReadLoopJob) => run(job, () => port.postMessage(null)));
