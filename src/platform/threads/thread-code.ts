// Most threads start long after their node. By then npm may have removed the package, or replaced it with a release
// whose code must not touch this node's data. So a node reads the code of all its threads when it starts.

import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { Script } from 'node:vm';
import { Worker } from 'node:worker_threads';
import { SMALL_HEAP } from './worker-heap.js';

/** Throws if the process is at its limit of threads. Other failures come as the `error` event of the thread. */
export type ThreadFactory = (workerData?: unknown) => Worker;

/** Reads the bundle of workers/NAME.ts. Throws if the installation lacks it, or has only a part of it. */
export function readThreadCode(name: string): ThreadFactory {
  const url = new URL(`../../../bundle/workers/${name}.js`, import.meta.url);
  const filename = fileURLToPath(url);
  // The code starts in the first line and keeps its URL, so stack traces show the lines of the file.
  const body = `${readFileSync(url, 'utf8')}\n//# sourceURL=${url.href}\n`;
  const code = `(function (__filename) {${body}})(${JSON.stringify(filename)});`;
  try {
    void new Script(code);
  } catch (cause) {
    throw new Error(`${filename} is damaged; install Cairn again`, { cause });
  }
  return (workerData) =>
    new Worker(code, { eval: true, name: `cairn-${name}`, workerData, resourceLimits: SMALL_HEAP });
}
