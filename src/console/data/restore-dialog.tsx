import type { JSX } from 'preact';
import { timeOf } from '../api/instants.js';
import { Confirm } from '../parts/confirm.js';
import { say } from '../parts/toasts.js';
import { clockTime, count } from '../parts/text.js';
import { Pending } from '../parts/states.js';
import { change } from '../state/address.js';
import { useLoaded } from '../state/poll.js';
import { differencesSince, MAX_RESTORED, restoreGroup } from './group-restore.js';
import { refreshTree } from './tree.js';

interface RestoreDialogProps {
  readonly prefix: string;
  readonly at: number;
  readonly onClose: () => void;
}

const SHOWN = 100;

export function RestoreDialog({ prefix, at, onClose }: RestoreDialogProps): JSX.Element {
  const { value: found, error } = useLoaded((signal) => differencesSince(prefix, at, signal), [prefix, at]);
  const number = found?.length ?? 0;
  const blocked =
    found === null
      ? 'Comparing the keys'
      : number === 0
        ? 'Nothing has changed since then'
        : number > MAX_RESTORED
          ? `At most ${MAX_RESTORED} keys can be restored together. Open a smaller group.`
          : null;
  return (
    <Confirm
      title={`Restore ${prefix === '' ? 'all keys' : prefix} to ${clockTime(timeOf(at))}`}
      action={number === 0 ? 'Restore' : `Restore ${count(number, 'key')}`}
      blocked={blocked}
      onClose={onClose}
      onConfirm={async () => {
        const leftOut = await restoreGroup(found ?? [], at);
        change({ at: undefined });
        void refreshTree();
        const rest =
          leftOut.length === 0
            ? ''
            : `. Left out, as they are no JSON or have expired: ${leftOut.slice(0, 3).join(', ')}`;
        say(`Restored ${count(number - leftOut.length, 'key')}${rest}`);
      }}
    >
      {found === null ? (
        <Pending what="what has changed" error={error} isSmall />
      ) : number === 0 ? (
        <p>All these keys are as they were. There is nothing to restore.</p>
      ) : (
        <>
          <p>
            {count(number, 'key has', 'keys have')} changed since then. All of them become what they were, in one
            transaction. If somebody changes one of them meanwhile, nothing is written.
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
