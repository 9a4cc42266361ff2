import type { Keyring } from '../../encoding/codec/keyring.ts';
import type { Disk } from '../../ports/disk.ts';
import type { NodeIdentity } from '../../replication/cluster/members/node-identity.ts';
import { LogScan, type LogScanSink } from '../../storage/log/scan-log.ts';
import { logDirectory, logFiles } from '../node/format-1/prepare.ts';
import { isOfFormat1 } from '../node/format-1/upgrade.ts';

/** What it takes to read the tables and the log of a data directory. */
export interface DirectoryFiles {
  readonly disk: Disk;
  readonly path: string;
  readonly identity: NodeIdentity;
  readonly keyring: Keyring;
}

/** Returns the position at which the log ends. */
export function scanLog({ disk, path, identity, keyring }: DirectoryFiles, sink: LogScanSink): number {
  const log = { disk: disk.blocking, directory: logDirectory(path), logId: Buffer.from(identity.logId, 'hex') };
  const scan = new LogScan({ ...log, keyring, hasSummaries: !isOfFormat1(identity) }, sink);
  return scan.run(logFiles(disk.blocking, path, 'segment'), logFiles(disk.blocking, path, 'marker').at(-1));
}
