import { readFileSync } from 'node:fs';
import { IDENTITY_FILE, type NodeIdentity } from '../members/node-identity.js';

/**
 * Whether a data directory has format 1, or had it before its upgrade. Null if it is any other, or
 * can't be read. The checksum is left to the node, which refuses a damaged identity.
 */
export function format1State(dataDir: string): 'due' | 'upgraded' | null {
  try {
    const [line = ''] = readFileSync(`${dataDir}/${IDENTITY_FILE}`, 'utf8').split('\n');
    const { format, upgradedFrom } = JSON.parse(line) as NodeIdentity;
    if (format < 2) return 'due';
    return upgradedFrom === 1 ? 'upgraded' : null;
  } catch {
    return null;
  }
}
