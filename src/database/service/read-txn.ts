import type { Answer, Txn } from '../commands/command.js';
import { TXN } from '../commands/txn.js';
import { keyName } from '../commands/key.js';
import type { StoredVersion } from '../../encoding/codec/versions.js';
import type { MultiGetResult, ReadOptions } from '../reads/scan.js';
import { runAll } from '../commands/evaluate-txn.js';
import { Effort } from '../commands/effort.js';
import { answerOf, TxnView } from '../commands/txn-view.js';
import type { FoundContent } from '../commands/content.js';

/** Keys that are read at a time, so that too many bytes are noticed early. */
const KEYS_AT_ONCE = 64;

/**
 * Runs a read-only transaction as an MVCC snapshot read at one read timestamp. It locks nothing.
 */
export async function readTxn(
  command: Txn,
  read: (keys: readonly Uint8Array[], options: ReadOptions) => Promise<MultiGetResult>,
): Promise<Answer> {
  const problem = TXN.validate(command, { maxValueBytes: 0, maxEntryBytes: 0 });
  if (problem !== null) throw problem;
  const txn = TXN.own(command);
  const names = new Map(TXN.keys(txn).map(({ bytes }) => [keyName(bytes), bytes]));
  const found = new Map<string, FoundContent | null>();
  let revision = 0;
  const effort = new Effort();
  const keys = [...names];
  while (found.size < keys.length) {
    const some = keys.slice(found.size, found.size + KEYS_AT_ONCE);
    const result = await read(
      some.map(([, key]) => key),
      // The first part chooses the read timestamp, also for the partitions of the others.
      { at: revision, everywhere: keys.length > KEYS_AT_ONCE, memory: command.memory },
    );
    revision = result.revision;
    result.versions.forEach((version, i) => found.set(some[i]![0], version === null ? null : contentOf(version)));
    for (const version of result.versions) effort.read(version?.value.length ?? 0);
  }
  const view = new TxnView({ find: ({ bytes }) => found.get(keyName(bytes)) ?? null, violation: () => null }, 0);
  const succeeded = view.meets(txn.compares);
  const results = runAll(txn, succeeded, view).map((result) => answerOf(result, revision));
  return { revision, succeeded, results };
}

function contentOf({ value, contentType, revision, expiresAtMs }: StoredVersion): FoundContent {
  return { value, contentType, expiry: null, expiresAt: 0, expiresAtMs, revision };
}
