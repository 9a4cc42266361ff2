// Most threads start long after their node. By then npm may have removed the package, or replaced it with a release
// whose code must not touch this node's data. So a node reads the code of all its threads when it starts.

import { accessSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { Script } from 'node:vm';
import { Worker } from 'node:worker_threads';
import { packageFile } from '../../base/package-file.ts';
import { SMALL_HEAP } from './worker-heap.ts';

/** Throws if the process is at its limit of threads. Other failures come as the `error` event of the thread. */
export type ThreadFactory = (workerData?: unknown) => Worker;

export function readThreadCode(name: string): ThreadFactory {
  const code = readBundle(name);
  return (workerData) =>
    new Worker(code, { eval: true, name: `cairn-${name}`, workerData, resourceLimits: SMALL_HEAP });
}

/** Piscina starts a thread from files, so a pool needs some release of the package to be installed. */
export function readPoolCode(): { readonly workerUrl: URL; readonly code: string } {
  const workerUrl = bundleUrl('pool-entry');
  accessSync(workerUrl);
  return { workerUrl, code: readBundle('lsm-worker') };
}

function bundleUrl(name: string): URL {
  return packageFile(`dist/bundle/workers/${name}.js`);
}

/** Reads the bundle of workers/NAME.ts. Throws if the installation lacks it, or has only a part of it. */
function readBundle(name: string): string {
  const url = bundleUrl(name);
  const filename = fileURLToPath(url);
  // The code starts in the first line and keeps its URL, so stack traces show the lines of the file.
  const body = `${readFileSync(url, 'utf8')}\n//# sourceURL=${url.href}\n`;
  const code = `(function (__filename) {${body}})(${JSON.stringify(filename)});`;
  try {
    void new Script(code);
  } catch (cause) {
    throw new Error(`${filename} is damaged; install Cairn again`, { cause });
  }
  return code;
}
