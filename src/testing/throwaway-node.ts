// The process of `startCairn`. Its arguments are a temporary directory and the arguments of `cairn`. A test process may
// be killed without a chance to clean up, so this process removes the directory when its channel to the parent closes.

import { rmSync } from 'node:fs';

const [directory] = process.argv.splice(2, 1);

function removeDirectory(): void {
  // The node's threads may still be creating files.
  rmSync(directory!, { recursive: true, force: true, maxRetries: 5 });
}

function vanish(): void {
  removeDirectory();
  process.kill(process.pid, 'SIGKILL');
}

process.once('exit', removeDirectory).once('disconnect', vanish);
if (process.connected === false) vanish();
await import('../cli/cairn.ts');
