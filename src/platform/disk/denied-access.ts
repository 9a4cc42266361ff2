import { existsSync, statSync } from 'node:fs';
import path from 'node:path';

/** Adds the owner of the file and the user of this process to an EACCES in or above a data directory. */
export function explainDeniedAccess(error: unknown, dataDirs: readonly string[]): void {
  if (!(error instanceof Error)) return;
  let cause = error as NodeJS.ErrnoException;
  while (cause.code !== 'EACCES' && cause.cause instanceof Error) cause = cause.cause;
  const [user, denied] = [process.geteuid?.(), cause.path];
  if (cause.code !== 'EACCES' || denied === undefined || user === undefined) return;
  const isWithin = (file: string, folder: string): boolean => path.relative(folder, file).split(path.sep)[0] !== '..';
  const dataDir = dataDirs.find((each) => isWithin(denied, each) || isWithin(each, denied));
  if (dataDir === undefined) return;
  // If the file can't be seen or created, the nearest visible folder denies the access.
  let file = path.resolve(denied);
  while (!existsSync(file) && file !== path.dirname(file)) file = path.dirname(file);
  const { uid, mode } = statSync(file);
  const remedy =
    uid !== user && isWithin(file, dataDir)
      ? `Run it as the owner, or change the owner: chown -R ${user} ${path.resolve(dataDir)}/`
      : 'Give this user access, or use another --data-dir';
  error.message +=
    `. ${file} belongs to user ${uid} and has mode ${(mode & 0o777).toString(8)}, ` +
    `and this process runs as user ${user}. ${remedy}`;
}
