// Node.js cannot start a thread if the working directory was removed, as with the folder of an old release.
// Most threads start long after their node, so such a node could never flush. The paths in a node's options are
// absolute (server/config/parsers.ts), so they mean the same in any directory.

import path from 'node:path';

/** Changes to the root directory if a thread starts without a working directory. Returns the call that ends this. */
export function leaveRemovedWorkingDirectory(): () => void {
  // The event comes in the turn that creates the thread. The thread asks for the directory when it has loaded.
  const leave = (): void => {
    if (isRemoved()) process.chdir(path.sep);
  };
  // A plugin's process inherits its directory, which may be gone already.
  leave();
  process.on('worker', leave);
  return () => void process.off('worker', leave);
}

function isRemoved(): boolean {
  try {
    // `process.cwd` returns its last result until the next `chdir`.
    process.chdir('.');
    process.cwd();
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ENOENT';
  }
}
