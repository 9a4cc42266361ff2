import type { JSX } from 'preact';
import { Button } from '../parts/button.tsx';
import { duration } from '../parts/text.ts';
import { Diff } from './diff.tsx';

interface ConflictProps {
  readonly noun: 'key' | 'schema';
  /** What is stored now. Null: it was deleted. */
  readonly theirs: { readonly text: string | null } | null;
  /** If the key has expired instead: the lifetime that it gets again. */
  readonly expiredAfterSeconds?: number | null;
  readonly mine: string | null;
  readonly isJson: boolean;
  readonly onDiscard: () => void;
  readonly onKeep: () => void;
}

/** The page shows this instead of overwriting what somebody else has written. */
export function Conflict({
  noun,
  theirs,
  expiredAfterSeconds = null,
  mine,
  isJson,
  onDiscard,
  onKeep,
}: ConflictProps): JSX.Element {
  const isKey = noun === 'key';
  const label = `From their ${isKey ? 'value' : noun} to yours`;
  const change = `Somebody has ${theirs === null ? 'deleted' : 'changed'} this ${noun}`;
  return (
    <div class={isKey ? 'conflict' : 'conflict card'} role="alert">
      <div class="conflict-head">
        <p>
          <strong>{expiredAfterSeconds === null ? change : 'This key has expired'}</strong> while you edited it.{' '}
          {expiredAfterSeconds === null
            ? 'Nothing is overwritten.'
            : `If you keep it, it expires ${duration(expiredAfterSeconds * 1000)} after you save.`}
        </p>
        <div class="actions">
          <Button onClick={onDiscard}>{theirs === null && isKey ? 'Discard my changes' : 'Take theirs'}</Button>
          <Button kind="primary" onClick={onKeep}>
            Keep mine
          </Button>
        </div>
      </div>
      <Diff before={theirs?.text ?? null} after={mine} isJson={isJson} label={label} />
    </div>
  );
}
