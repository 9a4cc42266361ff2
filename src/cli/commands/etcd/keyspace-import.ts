// An import skips the state and the leases of the etcd keyspace. The line of the state sorts before all etcd keys,
// which lets the import enable the keyspace in time.

import { ClientError } from '../../../client/errors.ts';
import type { CairnClient } from '../../../client/index.ts';
import { reservedKind } from '../../../encoding/import/reserved-keys.ts';
import { messageOf } from '../../exit-code.ts';
import { say, warn, type Terminal } from '../../terminal/output.ts';
import type { Line } from '../transfer/operation-sender.ts';
import { PlainLine } from '../transfer/plain-line.ts';
import { enableKeyspace, keyspaceRevision } from './keyspace-calls.ts';

const OPEN_BRACE = 0x7b;

/** Returns null for a line that the import must write. */
export function reservedKindOf(line: Line): 'state' | 'lease' | null {
  if (line instanceof PlainLine && !mayBeReserved(line)) return null;
  const { operation } = line;
  if (!('bytes' in operation) || typeof operation.put !== 'string') return null;
  return reservedKind(operation.put, operation.bytes);
}

/** This test allocates nothing, and excludes nearly all lines. */
function mayBeReserved({ key, keyStart }: PlainLine): boolean {
  return key[keyStart + 'state'.length] === OPEN_BRACE || key[keyStart + 'leases'.length] === OPEN_BRACE;
}

/** If the cluster refuses, the import continues with a warning. */
export async function enableForImport(terminal: Terminal, client: CairnClient): Promise<void> {
  const found = 'the input has an etcd keyspace';
  try {
    if ((await keyspaceRevision(client)) === null) await enableKeyspace(client);
    say(terminal, `${found}, which is enabled here too. Its keys lose their versions and leases; a backup keeps them`);
  } catch (error) {
    if (!(error instanceof ClientError) || error.outcome !== 'refused') throw error;
    const effect = 'The keys under "{etcd}" become ordinary keys, and `cairn etcd enable` fails until they are deleted';
    warn(terminal, `${found}, which cannot be enabled here: ${messageOf(error)}. ${effect}`);
  }
}
