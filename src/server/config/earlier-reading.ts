/**
 * Releases up to 0.1.1 read `data-dir: ~/x` as a folder named `~`, `node-id: 007` as 7, and a
 * file with \r between its lines as one comment. A node that has run like that must neither be
 * refused nor start empty. So where the disk shows that the earlier reading was used, it stays,
 * with a warning.
 */
import { existsSync, readFileSync } from 'node:fs';
import { CairnError } from '../../base/errors.ts';
import {
  acceptsPartitionsOption,
  IDENTITY_FILE,
  type NodeIdentity,
} from '../../replication/cluster/members/node-identity.ts';
import type { OptionDefinition } from './option-definition.ts';
import type { ConfigFile, FileValues } from './config-file.ts';

export interface Surroundings {
  readonly path: string;
  readonly options: readonly OptionDefinition[];
  /** The text of an option if the file had these values: a flag and a variable override them. */
  readonly effective: (values: FileValues, flag: string) => string;
  readonly warn: (text: string) => void;
}

/** Returns the values to use: as written, or as earlier releases read them. Throws if a value is not UTF-8. */
export function chooseReading(file: ConfigFile, surroundings: Surroundings): FileValues {
  const { written, earlier, encodingProblem } = file;
  const { path, effective, warn } = surroundings;
  const earlierDir = earlier === null ? null : effective(earlier, 'data-dir');
  const hasRun = earlierDir !== null && isDataDirectory(earlierDir);
  if (encodingProblem !== null) {
    const isInValue = Object.values(written).some((text) => text.includes('\ufffd'));
    if (isInValue && !hasRun) throw new CairnError('configuration', encodingProblem);
    warn(encodingProblem);
  }
  if (earlier === null) return written;
  const hidden = Object.keys(written).filter((flag) => !(flag in earlier));
  if (hidden.length === 0) return withEarlierNames(written, earlier, surroundings);
  if (!hasRun || opensAsWritten(written, surroundings)) return written;
  warn(
    `${path}: ${hidden.join(', ')} are ignored, because their lines end with a carriage return (\\r) alone, ` +
      `and an earlier release therefore ignored them when it created ${earlierDir}. ` +
      'Check that these settings fit that directory, then save the file with Unix line endings',
  );
  return earlier;
}

function withEarlierNames(written: FileValues, earlier: FileValues, surroundings: Surroundings): FileValues {
  const { path, options, effective, warn } = surroundings;
  const values = { ...written };
  const keepIf = (flag: string, wasUsed: (text: string) => boolean, remedy: string): void => {
    const [old, now] = [effective(earlier, flag), effective(written, flag)];
    if (old === now || !wasUsed(old)) return;
    values[flag] = old;
    // Without "./" the advice would name the home directory again.
    const shown = JSON.stringify(old.startsWith('~') ? `./${old}` : old);
    const found = `continuing with ${shown}, as an earlier release read it, and not with ${JSON.stringify(now)}`;
    warn(`${path}: ${flag}: ${found}. Write ${flag}: ${shown}${remedy}`);
  };
  for (const { flag, isPath } of options) {
    if (isPath)
      keepIf(
        flag,
        flag === 'data-dir' ? isDataDirectory : existsSync,
        ', or stop the node and move the file or directory to the new path',
      );
  }
  const storedId = storedIdentity(effective(values, 'data-dir'))?.nodeId;
  // A node with a new disk has no identity, but the others know it by the name in `cluster`.
  const members = effective(values, 'cluster').split(',');
  const isOwnId = (id: string): boolean =>
    storedId === undefined ? members.some((member) => member.trim().startsWith(`${id}=`)) : storedId === id;
  keepIf('node-id', isOwnId, '');
  return values;
}

function opensAsWritten(written: FileValues, { effective }: Surroundings): boolean {
  const identity = storedIdentity(effective(written, 'data-dir'));
  if (identity === null) return false;
  const fits = (flag: string, stored: string | number): boolean =>
    ['', String(stored)].includes(effective(written, flag));
  const cluster = effective(written, 'cluster');
  const isAlone = !cluster.includes(',') && effective(written, 'join') === '';
  return (
    fits('node-id', identity.nodeId) &&
    acceptsPartitionsOption(identity, Number(effective(written, 'partitions'))) &&
    fits('replication-factor', identity.replicationFactor) &&
    (isAlone || (identity.format > 1 && identity.members.length !== 1))
  );
}

function isDataDirectory(path: string): boolean {
  return existsSync(`${path}/${IDENTITY_FILE}`);
}

/**
 * Null if there is none, or it can't be read. The checksum is left to the node, which refuses a
 * damaged identity.
 */
export function storedIdentity(dataDir: string): NodeIdentity | null {
  try {
    const [line = ''] = readFileSync(`${dataDir}/${IDENTITY_FILE}`, 'utf8').split('\n');
    return JSON.parse(line) as NodeIdentity | null;
  } catch {
    return null;
  }
}
