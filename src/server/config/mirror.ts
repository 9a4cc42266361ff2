// The options that make a node a mirror: their parsers, their checks against each other, and the
// defaults of an edge, which is meant to be small.

import { commaList } from '../../base/comma-list.ts';
import { CairnError } from '../../base/errors.ts';
import { plainTokenProblem } from '../../base/plain-token.ts';
import { parseAddresses } from '../../replication/cluster/members/members.ts';
import type { PeerAddress } from '../../replication/peers/handshake.ts';
import { MAX_USER_KEY_BYTES } from '../../storage/lsm/row-key.ts';
import { storedIdentity } from './earlier-reading.ts';

const MAX_MIRROR_PREFIXES = 100;
const MEBIBYTE = 1 << 20;
const EDGE_PARTITIONS = 1;

export const EDGE_SIZES = {
  memtableSizeBytes: 8 * MEBIBYTE,
  blockCacheSizeBytes: 16 * MEBIBYTE,
  logSegmentSizeBytes: 18 * MEBIBYTE,
  workers: 1,
} as const;

/** The members of `Config` that concern a mirror. */
export interface MirrorConfig {
  readonly mirrorFrom: readonly PeerAddress[];
  readonly mirrorTokenFile: string;
  /** Empty for all keys. */
  readonly mirrorPrefixes: readonly string[];
  readonly mirrorCa: string;
  readonly mirrorMaxStalenessMs: number;
  readonly standby: string;
  readonly insecure: boolean;
  readonly dataDir: string;
}

export function isEdge({ mirrorFrom, standby }: Pick<MirrorConfig, 'mirrorFrom' | 'standby'>): boolean {
  return mirrorFrom.length > 0 && standby === '';
}

export function parseSourceAddresses(text: string): PeerAddress[] {
  return text.split(',').map((part) => {
    try {
      return parseAddresses(part)[0]!;
    } catch {
      // A URL is not shown, as it may have a password.
      const found = /:\/\/|@/.test(part) ? 'a URL; --mirror-ca turns on TLS' : JSON.stringify(part.trim());
      throw new Error(`expected client ports of the source as host:9090,host:9090, found ${found}`);
    }
  });
}

/** Sorts the prefixes and drops those that a shorter prefix covers, so equal sets of keys give equal lists. */
export function parseMirrorPrefixes(text: string): string[] {
  const prefixes = [...new Set(commaList(text))].sort((a, b) => (a < b ? -1 : 1));
  // An empty text, as from a variable that is not set, must not copy all keys to an edge.
  if (prefixes.length === 0) throw new Error('the prefix is empty; leave the option out to follow all keys');
  if (prefixes.length > MAX_MIRROR_PREFIXES) {
    throw new Error(`expected at most ${MAX_MIRROR_PREFIXES} prefixes, found ${prefixes.length}`);
  }
  for (const prefix of prefixes) {
    const bytes = Buffer.byteLength(prefix);
    if (bytes > MAX_USER_KEY_BYTES) {
      throw new Error(`expected prefixes of at most ${MAX_USER_KEY_BYTES} bytes, found one of ${bytes}`);
    }
  }
  return prefixes.filter((prefix) => !prefixes.some((other) => other !== prefix && prefix.startsWith(other)));
}

/** Throws CairnError 'configuration' for options of a mirror that contradict or need each other. */
export function checkMirror(config: MirrorConfig): void {
  const given = {
    'mirror-token-file': config.mirrorTokenFile !== '',
    'mirror-prefix': config.mirrorPrefixes.length > 0,
    'mirror-ca': config.mirrorCa !== '',
    'mirror-max-staleness': config.mirrorMaxStalenessMs !== Infinity,
    standby: config.standby !== '',
  };
  const [flag] = Object.entries(given).find(([, isGiven]) => isGiven) ?? [];
  if (flag !== undefined && config.mirrorFrom.length === 0) {
    throw new CairnError('configuration', `--${flag} requires --mirror-from`);
  }
  if (given.standby && given['mirror-prefix']) {
    const problem = 'set only one of them: a standby follows all keys, and an edge follows some prefixes';
    throw new CairnError('configuration', `--standby and --mirror-prefix: ${problem}`);
  }
  // A node that has data must start and serve it. Its connections to the source fail with the same message.
  if (!given['mirror-token-file'] || given['mirror-ca'] || config.insecure || storedIdentity(config.dataDir)) return;
  for (const { host } of config.mirrorFrom) {
    const problem = plainTokenProblem(host);
    if (problem !== null) throw new CairnError('configuration', problem);
  }
}

/**
 * The partition count of an edge without `--partitions`. An existing data directory keeps its count. A joining node
 * gets 0, which means the count of its cluster.
 */
export function edgePartitions(dataDir: string, isJoining: boolean): number {
  return isJoining ? 0 : (storedIdentity(dataDir)?.partitions ?? EDGE_PARTITIONS);
}
