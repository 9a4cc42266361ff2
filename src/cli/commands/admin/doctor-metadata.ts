import { existsSync } from 'node:fs';
import { errorMessage } from '../../../base/error-message.ts';
import { CorruptionError } from '../../../base/errors.ts';
import { opensDirectoryFormat } from '../../../base/versions.ts';
import { readCheckedJson } from '../../../encoding/codec/checked-json.ts';
import { NodeDisk } from '../../../platform/disk/node-disk.ts';
import { isDamage } from '../../../ports/file-io.ts';
import { IDENTITY_FILE, type NodeIdentity } from '../../../replication/cluster/members/node-identity.ts';
import { CURRENT_NAME } from '../../../storage/engine/manifest/format.ts';
import { verifyManifest } from '../../../storage/engine/manifest/manifest.ts';
import type { Finding } from './doctor-cluster.ts';

const CHECK = 'metadata';

/** Checks the files without which a node does not start. A new directory has no finding. */
export async function metadataFindings(dataDir: string): Promise<Finding[]> {
  if (!existsSync(`${dataDir}/${IDENTITY_FILE}`) && !existsSync(`${dataDir}/${CURRENT_NAME}`)) return [];
  try {
    // A running node may have changed the manifest during the first reading.
    return await verifyFiles(dataDir).catch(() => verifyFiles(dataDir));
  } catch (error) {
    if (!isDamage(error)) return [{ check: CHECK, status: 'warn', detail: `not checked: ${errorMessage(error)}` }];
    const remedy =
      'If the node is running, `cairn node verify` rewrites the file. Otherwise replace the node, restore a backup, ' +
      `or save the readable data with \`cairn salvage --data-dir ${dataDir} TARGET\``;
    return [{ check: CHECK, status: 'fail', detail: `${error.message}. ${remedy}` }];
  }
}

async function verifyFiles(dataDir: string): Promise<Finding[]> {
  const disk = new NodeDisk();
  const path = `${dataDir}/${IDENTITY_FILE}`;
  const identity = readCheckedJson(disk.blocking, path) as NodeIdentity | null;
  if (identity === null) throw new CorruptionError(path, 'the identity of the data directory', 'no file');
  // An unfinished first start may have no manifest, and another format may have other files.
  if (identity.logId === '' || !opensDirectoryFormat(identity.format)) return [];
  for (const name of ['peers.json', 'repairs.json']) readCheckedJson(disk.blocking, `${dataDir}/${name}`);
  await verifyManifest(disk, dataDir);
  return [{ check: CHECK, status: 'ok', detail: 'the manifest and the identity are intact' }];
}
