import type { JSX } from 'preact';
import { clusterNow, timeMsOf } from '../api/cluster-time.js';
import { readKey, readRange } from '../api/keys.js';
import { requestJson } from '../api/request.js';
import { Confirm } from '../parts/confirm.js';
import { showToast } from '../parts/toasts.js';
import { clockTime, count } from '../parts/text.js';
import { Pending } from '../parts/states.js';
import { change } from '../state/address.js';
import { useLoaded } from '../state/poll.js';
import { refreshTree } from './tree.js';

interface RestoreDialogProps {
  readonly prefix: string;
  readonly at: number;
  readonly onClose: () => void;
}

const SHOWN = 100;

/** A transaction has at most this many operations. */
const MAX_RESTORED = 1_000;
const PAGE_KEYS = 10_000;
const CONCURRENT_READS = 6;

export function RestoreDialog({ prefix, at, onClose }: RestoreDialogProps): JSX.Element {
  const { value: found, error } = useLoaded((signal) => differencesSince(prefix, at, signal), [prefix, at]);
  const number = found?.length ?? 0;
  return (
    <Confirm
      title={`Restore ${prefix === '' ? 'all keys' : prefix} to ${clockTime(timeMsOf(at))}`}
      action={number === 0 ? 'Restore' : `Restore ${count(number, 'key')}`}
      blocked={found === null ? 'Comparing the keys' : whyNotRestored(number)}
      onClose={onClose}
      onConfirm={async () => {
        const leftOut = await restoreGroup(found ?? [], at);
        change({ at: undefined });
        void refreshTree();
        const rest =
          leftOut.length === 0
            ? ''
            : `. Left out, as they are not JSON or have expired: ${leftOut.slice(0, 3).join(', ')}`;
        showToast(`Restored ${count(number - leftOut.length, 'key')}${rest}`);
      }}
    >
      {found === null ? (
        <Pending what="what has changed" error={error} isSmall />
      ) : number === 0 ? (
        <p>None of these keys differs from its state at the selected time. There is nothing to restore.</p>
      ) : (
        <>
          <p>
            {count(number, 'key has', 'keys have')} changed since then. All of them are restored in one transaction. If
            somebody changes one of them meanwhile, nothing is written.
          </p>
          <ul class="differences" tabIndex={0} aria-label="What will happen">
            {found.slice(0, SHOWN).map(({ key, before, current }) => (
              <li key={key}>
                <span class={`kind ${current === 0 ? 'put' : before === 0 ? 'delete' : 'change'}`}>
                  {current === 0 ? 'brings back' : before === 0 ? 'deletes' : 'restores'}
                </span>
                {key}
              </li>
            ))}
            {number > SHOWN && <li>and {number - SHOWN} more</li>}
          </ul>
        </>
      )}
    </Confirm>
  );
}

function whyNotRestored(keys: number): string | null {
  if (keys === 0) return 'Nothing has changed since then';
  return keys > MAX_RESTORED
    ? `At most ${MAX_RESTORED} keys can be restored together. Choose a prefix with fewer keys.`
    : null;
}

/** A key of a group that differs from its past state. Revision 0 means that the key is or was absent. */
interface Difference {
  readonly key: string;
  readonly before: number;
  readonly current: number;
}

/** The keys that were written, deleted or created after `at`. */
async function differencesSince(prefix: string, at: number, signal: AbortSignal): Promise<Difference[]> {
  const [then, now] = await Promise.all([revisions(prefix, at, signal), revisions(prefix, undefined, signal)]);
  const keys = new Set([...then.keys(), ...now.keys()]);
  return [...keys].flatMap((key) => {
    const difference = { key, before: then.get(key) ?? 0, current: now.get(key) ?? 0 };
    return difference.before === difference.current ? [] : [difference];
  });
}

async function revisions(prefix: string, at: number | undefined, signal: AbortSignal): Promise<Map<string, number>> {
  const found = new Map<string, number>();
  for (let cursor: string | null | undefined; cursor !== null;) {
    const page = await readRange({ prefix, at, keysOnly: true, limit: PAGE_KEYS, cursor }, signal);
    for (const { key, revision } of page.items) found.set(key, revision);
    cursor = page.cursor;
  }
  return found;
}

/**
 * Makes all keys what they were, in one transaction. If one of them changes meanwhile, nothing is
 * written. Returns the keys that were left out: a transaction can't write raw bytes, and a value
 * whose expiry has passed would be gone at once.
 */
async function restoreGroup(differences: readonly Difference[], at: number): Promise<string[]> {
  const leftOut: string[] = [];
  const compare: string[] = [];
  const success: string[] = [];
  const waiting = [...differences];
  const restoreNext = async (): Promise<void> => {
    for (let next = waiting.pop(); next !== undefined; next = waiting.pop()) {
      const name = JSON.stringify(next.key);
      const stored = next.before === 0 ? null : await readKey(next.key, at);
      const ttl = stored === null || stored.expiresAtMs === null ? null : (stored.expiresAtMs - clusterNow()) / 1000;
      if (stored !== null && (stored.contentType !== '' || (ttl !== null && ttl <= 0))) {
        leftOut.push(next.key);
        continue;
      }
      compare.push(`{"key":${name},"revision":${next.current}}`);
      if (stored === null) success.push(`{"op":"delete","key":${name}}`);
      else success.push(`{"op":"put","key":${name},"value":${stored.text}${ttl === null ? '' : `,"ttl":${ttl}`}}`);
    }
  };
  await Promise.all(Array.from({ length: CONCURRENT_READS }, restoreNext));
  if (success.length === 0) return leftOut;
  const body = `{"compare":[${compare.join()}],"success":[${success.join()}]}`;
  const answer = await requestJson<{ succeeded: boolean }>('POST', '/api/v1/kv/txn', { body });
  if (!answer.succeeded)
    throw new Error(
      'One of the keys has changed meanwhile, so nothing was written. ' +
        'Close this dialog and open it again to review the changes.',
    );
  return leftOut;
}
