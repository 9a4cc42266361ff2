import type { ClientCalls, FedChange } from './feeds.ts';
import { describeWrite, KnownWrites } from './known-writes.ts';
import { isInRange } from './scan.ts';

/** The file `changes/F-T.ndjson.gz`. */
export interface FedFile {
  readonly from: number;
  readonly to: number;
  readonly changes: readonly Pick<FedChange, 'key' | 'value' | 'revision'>[];
}

/** What a feed has written into its folder. */
export interface FeedFolder {
  readonly name: string;
  readonly startKey: string;
  readonly endKey: string | null;
  /** The feed was to deliver the changes above this revision. */
  readonly since: number;
  /** In the order of their names. */
  readonly files: readonly FedFile[];
  /** The highest `revision` in a status of the feed. */
  readonly claimed: number;
}

/**
 * Rule feeds-skip-nothing for files: each has all changes of its span and no others, and the spans
 * leave no gap. Null, or what is wrong.
 */
export function checkFeedFolders(folders: readonly FeedFolder[], calls: ClientCalls): string | null {
  const writes = new KnownWrites(calls.operations, calls.scans, calls.transactions);
  for (const folder of folders) {
    const problem = findInFolder(folder, writes);
    if (problem !== null) return `${folder.name}: ${problem}`;
  }
  return null;
}

function findInFolder(folder: FeedFolder, writes: KnownWrites): string | null {
  const wanted = writes.all.filter(({ key }) => isInRange(key, folder));
  let reach = folder.since;
  for (const { from, to, changes } of folder.files) {
    const file = `the file from @${from} to @${to}`;
    if (from > reach) return `${file} leaves a gap behind @${reach}`;
    reach = Math.max(reach, to);
    for (const [i, { key, value, revision }] of changes.entries()) {
      const isInOrder = revision > from && revision <= to && revision >= (changes[i - 1]?.revision ?? 0);
      if (!isInOrder || !isInRange(key, folder)) return `${key} @${revision} is out of place in ${file}`;
      const writer = value === null ? null : writes.writerOf(value);
      const isWritten = writer === null || (writer?.key === key && writer.outcome.kind !== 'failed');
      if (!isWritten) return `nobody wrote ${key} = ${value} @${revision}, which is in ${file}`;
    }
    const values = new Map(changes.map(({ key, value, revision }) => [`${revision} ${key}`, value]));
    const missing = wanted.find(({ key, value, revision }) => {
      return revision > from && revision <= to && values.get(`${revision} ${key}`) !== value;
    });
    if (missing !== undefined) return `${file} lacks ${describeWrite(missing)}`;
  }
  const missing = wanted.find(({ revision }) => revision > reach && revision <= folder.claimed);
  if (missing === undefined) return null;
  return `a node said that all up to @${folder.claimed} is there, but the files end before ${describeWrite(missing)}`;
}
