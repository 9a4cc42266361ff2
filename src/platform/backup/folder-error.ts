import { CairnError } from '../../base/errors.js';

/**
 * Says what is wrong with a folder. `disk_full` or `unavailable`; other errors of Cairn stay as
 * they are.
 */
export function folderError(folder: string, error: unknown): CairnError {
  if (error instanceof CairnError) return error;
  const { code, message, path } = error as NodeJS.ErrnoException;
  const isFull = code === 'ENOSPC' || code === 'EDQUOT';
  const text = `folder ${folder}: expected ${expectation(code, path === folder)}, found ${message}`;
  return new CairnError(isFull ? 'disk_full' : 'unavailable', text, { cause: error });
}

function expectation(code: string | undefined, isFolderItself: boolean): string {
  switch (code) {
    case 'ENOENT':
    case 'ENOTDIR':
      return isFolderItself
        ? 'a folder that exists and is mounted on this node'
        : 'it to stay as it is while it is used';
    case 'EACCES':
    case 'EPERM':
      return `user ${process.geteuid?.() ?? ''} of this process to have the right to read and write`;
    case 'EROFS':
      return 'a file system that is not read-only (under systemd, ReadWritePaths= must name the folder)';
    case 'ENOSPC':
    case 'EDQUOT':
      return 'free space';
    default:
      return 'it to work';
  }
}
