import path from 'node:path';

/** Adds the remedy to an EACCES in or above a data directory. */
export function explainDeniedAccess(error: unknown, dataDirs: readonly string[]): void {
  if (!(error instanceof Error)) return;
  let cause = error as NodeJS.ErrnoException;
  while (cause.code !== 'EACCES' && cause.cause instanceof Error) cause = cause.cause;
  const denied = cause.path;
  if (cause.code !== 'EACCES' || denied === undefined) return;
  if (!dataDirs.some((dataDir) => isWithin(denied, dataDir) || isWithin(dataDir, denied))) return;
  error.message +=
    '. This user has no access. Run the command as the owner of the data directory, ' +
    'give that directory to this user with chown -R, or use another --data-dir';
}

function isWithin(file: string, folder: string): boolean {
  return path.relative(folder, file).split(path.sep)[0] !== '..';
}
