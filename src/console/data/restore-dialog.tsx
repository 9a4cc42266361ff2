import type { JSX } from 'preact';
import { shellWord } from '../../encoding/text/shell-word.ts';
import { timeMsOf } from '../api/cluster-time.ts';
import { isUnwritableType } from '../api/json-body.ts';
import { readKey, readRange, type Stored } from '../api/keys.ts';
import { requestJson } from '../api/request.ts';
import { writeOnce } from '../api/write-once.ts';
import { Code } from '../code/code-block.tsx';
import { cli } from '../code/snippets.ts';
import { Confirm } from '../parts/confirm.tsx';
import { showToast } from '../parts/toasts.tsx';
import { clockTime, count, visible } from '../parts/text.ts';
import { describedError, Pending } from '../parts/states.tsx';
import { change } from '../state/address.ts';
import { useLoaded } from '../state/poll.ts';
import { useIsMounted } from '../state/use-is-mounted.ts';
import { isPastExpiry, restoreKey, secondsLeft } from './open-key.ts';
import { refreshTree } from './tree.ts';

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
const REVIEW = 'Close this dialog and open it again to review the changes.';

/** What a restore does to a key, and the style of that. The list begins with the effects that remove data. */
const EFFECTS = { deletes: 'delete', overwrites: 'change', 'brings back': 'put', 'leaves out': '' } as const;
type Effect = keyof typeof EFFECTS;

/** A key of a group that differs from its past state. */
interface Difference {
  readonly key: string;
  effect: Effect;
  /** The past value. It is null if the key was absent, or if the group is too large to restore. */
  stored: Stored | null;
  /** The revision of the key, or 0 if it is absent. */
  readonly current: number;
}

export function RestoreDialog({ prefix, at, onClose }: RestoreDialogProps): JSX.Element {
  const { value: found, error } = useLoaded((signal) => differencesSince(prefix, at, signal), [prefix, at]);
  const restored = found?.filter(({ effect }) => effect !== 'leaves out') ?? [];
  const number = restored.length;
  const isMounted = useIsMounted();
  return (
    <Confirm
      title={`Restore ${prefix === '' ? 'all keys' : prefix} to ${clockTime(timeMsOf(at))}`}
      action={number === 0 ? 'Restore' : `Restore ${count(number, 'key')}`}
      blocked={found === null ? 'Comparing the keys' : whyNotRestored(restored)}
      onClose={onClose}
      onConfirm={async () => {
        await restoreGroup(restored, at);
        if (isMounted()) change({ at: undefined });
        void refreshTree();
        showToast(`Restored ${count(number, 'key')}`);
      }}
    >
      {found === null ? (
        <Pending what="what has changed" error={error} isSmall />
      ) : found.length === 0 ? (
        <p>None of these keys differs from its state at the selected time. There is nothing to restore.</p>
      ) : (
        <Effects differences={found} />
      )}
      {number > 0 && whyNotRestored(restored) !== null && prefix !== '' && (
        <Code text={cli(`restore --prefix ${shellWord(prefix)} --at ${at}`)} />
      )}
    </Confirm>
  );
}

function Effects({ differences }: { readonly differences: readonly Difference[] }): JSX.Element {
  const byEffect = (effect: string): Difference[] => differences.filter((each) => each.effect === effect);
  const keys = (effect: Effect): JSX.Element => <strong>{count(byEffect(effect).length, 'key')}</strong>;
  const listed = Object.keys(EFFECTS).flatMap(byEffect).slice(0, SHOWN);
  return (
    <>
      <p>
        This brings back {keys('brings back')}, overwrites {keys('overwrites')} and deletes {keys('deletes')}.
        {byEffect('leaves out').length > 0 && <> It leaves out {keys('leaves out')} whose past value has expired.</>}
      </p>
      <p>
        If one of the keys has changed since this list was made, nothing is written. Text and binary values are written
        last, one by one.
      </p>
      <ul class="differences" tabIndex={0} aria-label="What will happen">
        {listed.map(({ key, effect }) => (
          <li key={key}>
            <span class={`kind ${EFFECTS[effect]}`}>{effect}</span>
            {visible(key)}
          </li>
        ))}
        {differences.length > SHOWN && <li>and {differences.length - SHOWN} more</li>}
      </ul>
    </>
  );
}

function whyNotRestored(restored: readonly Difference[]): string | null {
  if (restored.length === 0) return 'There is nothing to restore';
  if (restored.length > MAX_RESTORED)
    return `The console restores at most ${count(MAX_RESTORED, 'key')}. Choose a smaller group, or use cairn restore --prefix.`;
  const unwritable = restored.find(({ stored }) => stored !== null && isUnwritableType(stored.contentType));
  return unwritable === undefined
    ? null
    : `A browser can't write the content type of ${visible(unwritable.key)}. Use cairn restore --prefix.`;
}

/** The keys that were written, deleted or created after `at`. */
async function differencesSince(prefix: string, at: number, signal: AbortSignal): Promise<Difference[]> {
  const [then, now] = await Promise.all([revisions(prefix, at, signal), revisions(prefix, undefined, signal)]);
  const keys = new Set([...then.keys(), ...now.keys()]);
  const differences = [...keys].flatMap((key): Difference[] => {
    const current = now.get(key) ?? 0;
    if (then.get(key) === current) return [];
    const effect = current === 0 ? 'brings back' : then.has(key) ? 'overwrites' : 'deletes';
    return [{ key, effect, stored: null, current }];
  });
  if (differences.length <= MAX_RESTORED) await readPastValues(differences, at, signal);
  return differences;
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

async function readPastValues(differences: readonly Difference[], at: number, signal: AbortSignal): Promise<void> {
  const waiting = differences.filter(({ effect }) => effect !== 'deletes');
  const readNext = async (): Promise<void> => {
    for (let next = waiting.pop(); next !== undefined; next = waiting.pop()) {
      next.stored = await readKey(next.key, at, signal);
      if (next.stored === null || isPastExpiry(next.stored)) next.effect = 'leaves out';
    }
  };
  await Promise.all(Array.from({ length: CONCURRENT_READS }, readNext));
}

/**
 * Makes all keys what they were. One transaction checks that none of them has changed, and writes the JSON values and
 * the deletions. A transaction can't write raw bytes, so each of those follows in a conditional write of its own.
 */
async function restoreGroup(differences: readonly Difference[], at: number): Promise<void> {
  const success: string[] = [];
  const raw: Difference[] = [];
  for (const difference of differences) {
    const { key, stored } = difference;
    const name = JSON.stringify(key);
    const ttl = secondsLeft(stored);
    // A value that has expired since the list was made is absent, as if it had been restored at once.
    if (stored === null || isPastExpiry(stored)) success.push(`{"op":"delete","key":${name}}`);
    else if (stored.contentType !== '') raw.push(difference);
    else success.push(`{"op":"put","key":${name},"value":${stored.text}${ttl === null ? '' : `,"ttl":${ttl}`}}`);
  }
  const compare = JSON.stringify(differences.map(({ key, current }) => ({ key, revision: current })));
  const body = `{"compare":${compare},"success":[${success.join()}]}`;
  const answer = await writeOnce((headers) =>
    requestJson<{ succeeded: boolean }>('POST', '/api/v1/kv/txn', { body, headers }),
  );
  if (!answer.succeeded) throw new Error(`One of the keys has changed meanwhile, so nothing was written. ${REVIEW}`);
  for (const [done, { key, stored, current }] of raw.entries()) {
    await restoreKey(key, stored, current, at).catch((error: unknown) => {
      const progress = `Restored ${success.length + done} of ${count(differences.length, 'key')}, and stopped at ${visible(key)}`;
      throw new Error(`${progress}: ${describedError(error).text} ${REVIEW}`, { cause: error });
    });
  }
}
