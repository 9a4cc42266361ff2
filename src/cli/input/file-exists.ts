import { NodeSyncDisk } from '../../platform/disk/node-disk.ts';

/** Throws a `Failure` if access is denied. The caller chooses that class, which determines the exit code. */
export function fileExists(file: string, Failure: new (message: string) => Error): boolean {
  try {
    return new NodeSyncDisk().exists(file);
  } catch (cause) {
    throw Object.assign(new Failure((cause as Error).message), { cause });
  }
}
