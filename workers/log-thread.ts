import { parentPort } from 'node:worker_threads';
import { assert } from '../src/base/assert.ts';
import { ControlArea, WORD_CALLS, WORD_STOP } from '../src/storage/log/shared-area.ts';
import { WriteLoop } from '../src/storage/log/write-loop.ts';
import { NodeSyncDisk } from '../src/platform/disk/node-disk.ts';
import { NodeRandom } from '../src/platform/node-random.ts';
import { DiskError } from '../src/ports/disk.ts';
import type { LogThreadMessage, LogWriterJob } from '../src/ports/log-writer.ts';

const STALL_RETRY_MS = 1000;

/** Writes records until it is told to stop or an error occurs, and sleeps while there are none. */
function run(job: LogWriterJob, post: (message: LogThreadMessage) => void): void {
  const words = new ControlArea(job.control).words;
  const loop = new WriteLoop(
    job,
    new NodeSyncDisk(),
    new NodeRandom(),
    () => performance.now(),
    () => post(null),
  );
  for (;;) {
    // Read before `step` looks for work: a wake-up in between then ends the wait at once.
    const calls = Atomics.load(words, WORD_CALLS);
    const step = loop.step();
    if (step === 'written') continue;
    if (Atomics.load(words, WORD_STOP) !== 0) break;
    Atomics.wait(words, WORD_CALLS, calls, step === 'stalled' ? STALL_RETRY_MS : Infinity);
  }
  loop.close();
}

const port = parentPort;
assert(port !== null, 'workers/log-thread.ts runs in a worker thread');
port.once('message', (job: LogWriterJob) => {
  try {
    run(job, (message) => port.postMessage(message));
    port.postMessage({ type: 'stopped' } satisfies LogThreadMessage);
  } catch (error) {
    // A structured clone of an error loses its code.
    const code = error instanceof DiskError ? error.code : '';
    const path = error instanceof DiskError ? error.path : '';
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    port.postMessage({ type: 'failed', code, path, text } satisfies LogThreadMessage);
  }
});
