import { errorOrThrow } from '../../base/errors.ts';
import type { Answer, KeyCompare, Txn } from '../commands/command.ts';
import { TXN_SPEC } from '../commands/txn.ts';
import { keyName, type Key } from '../commands/key.ts';
import type { StoredVersion } from '../../encoding/codec/versions.ts';
import type { MultiGetResult, ReadOptions } from '../reads/scan.ts';
import { inList } from '../commands/evaluate-txn.ts';
import { answerOf, txnAnswer, TxnView } from '../commands/txn-view.ts';
import type { FoundContent } from '../commands/content.ts';

/** Keys that are read at a time. Only their values and the results are in memory. */
const KEYS_AT_ONCE = 64;

/**
 * Runs a read-only transaction as an MVCC snapshot read at one read timestamp. It locks nothing. As within one
 * partition, only the values that it compares or returns count against its limits (rule limits-survive-a-split).
 */
export async function readTxn(
  command: Txn,
  read: (keys: readonly Uint8Array[], options: ReadOptions) => Promise<MultiGetResult>,
): Promise<Answer> {
  const problem = TXN_SPEC.validate(command, { maxValueBytes: 0, maxEntryBytes: 0 });
  if (problem !== null) throw problem;
  const txn = TXN_SPEC.own(command);
  const { memory } = command;
  const found = new Map<string, FoundContent | null>();
  let revision = 0;
  let keptBytes = memory?.bytes ?? 0;

  /** Replaces `found` by the values of the next keys. */
  async function load(items: readonly { readonly key: Key }[]): Promise<void> {
    const keys = [...new Map(items.map(({ key }) => [keyName(key.bytes), key.bytes]))];
    found.clear();
    if (memory !== undefined) memory.bytes = keptBytes;
    const result = await read(
      keys.slice(0, KEYS_AT_ONCE).map(([, key]) => key),
      // The first read chooses the read timestamp, also for the partitions of the others.
      { at: revision, everywhere: keys.length > KEYS_AT_ONCE, memory },
    );
    revision = result.revision;
    result.versions.forEach((version, i) => found.set(keys[i]![0], version === null ? null : contentOf(version)));
  }

  // A transaction with a range does not count as read-only.
  const compares = txn.compares as readonly KeyCompare[];
  await load([...compares, ...txn.success, ...txn.failure]);
  const view = new TxnView({ find: ({ bytes }) => found.get(keyName(bytes)) ?? null, violation: () => null }, 0);
  let failedCompare = -1;
  for (const [i, compare] of compares.entries()) {
    if (!found.has(keyName(compare.key.bytes))) await load(compares.slice(i));
    if (view.firstFailed([compare]) === -1) continue;
    failedCompare = i;
    break;
  }
  const succeeded = failedCompare === -1;
  const branch = succeeded ? 'success' : 'failure';
  const results: Answer[] = [];
  for (const [i, get] of txn[branch].entries()) {
    if (!found.has(keyName(get.key.bytes))) await load(txn[branch].slice(i));
    try {
      results.push(answerOf(view.run(get), revision));
    } catch (error) {
      throw inList(errorOrThrow(error), branch, i);
    }
    keptBytes += results[i]!.found?.value.length ?? 0;
  }
  return txnAnswer(revision, succeeded, results, failedCompare);
}

function contentOf({ value, contentType, revision, expiresAtMs }: StoredVersion): FoundContent {
  return { value, contentType, expiry: null, expiresAt: 0, expiresAtMs, revision };
}
