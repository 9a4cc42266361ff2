import type { JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';
import type { NewToken } from '../../client/management/bodies.js';
import * as calls from '../../client/management/calls.js';
import { send } from '../api/request.js';
import { tokenSnippets } from '../code/admin-snippets.js';
import { Code } from '../code/code-block.js';
import { Button } from '../parts/button.js';
import { Confirm } from '../parts/confirm.js';
import { Dialog } from '../parts/dialog.js';
import { Field } from '../parts/fields.js';
import { clockTime } from '../parts/text.js';
import { useLoaded } from '../state/poll.js';

interface TokenDialogProps {
  readonly self: string;
  /** Only an administrator can make tokens for others. */
  readonly isAdmin: boolean;
  readonly onCreated: () => void;
  readonly onClose: () => void;
}

const DAY_SECONDS = 86_400;
const MAX_DAYS = 366;
const MAX_NOTE_CHARACTERS = 200;
export const DEFAULT_TTL_SECONDS = 90 * DAY_SECONDS;

/**
 * Asks for a token and shows it. The token is only in the state of this dialog, and ends with it.
 */
export function TokenDialog({ self, isAdmin, onCreated, onClose }: TokenDialogProps): JSX.Element {
  const [user, setUser] = useState(self);
  const [note, setNote] = useState('');
  const [days, setDays] = useState(String(DEFAULT_TTL_SECONDS / DAY_SECONDS));
  // If this fails, a name can be typed without suggestions.
  const users =
    useLoaded(isAdmin ? (signal) => send(calls.listAccess('users'), { signal }) : null, [isAdmin]).value?.items ?? [];
  const [created, setCreated] = useState<NewToken | null>(null);
  const isSent = useRef(false);

  if (created !== null) return <ShownOnce created={created} onClose={onClose} />;
  const wanted = { user, note, ttl: Math.round(Number(days) * DAY_SECONDS) };
  const blocked =
    user === ''
      ? 'Type a user first'
      : note.length > MAX_NOTE_CHARACTERS
        ? `A note has at most ${MAX_NOTE_CHARACTERS} characters`
        : wanted.ttl >= 1 && wanted.ttl <= MAX_DAYS * DAY_SECONDS
          ? null
          : `Expected a number of days above 0, and at most ${MAX_DAYS}`;
  return (
    <Confirm
      title="New token"
      action="Create"
      blocked={blocked}
      {...(blocked === null && { snippets: tokenSnippets(wanted) })}
      // Once the request is sent the dialog stays, or there would be a token that nobody has seen.
      onClose={() => isSent.current || onClose()}
      onConfirm={async () => {
        isSent.current = true;
        try {
          setCreated(await send(calls.createToken(wanted)));
        } catch (error) {
          isSent.current = false;
          throw error;
        }
        onCreated();
      }}
    >
      <Field label="What it is for" value={note} onInput={setNote} placeholder="nightly job" isFirst />
      {isAdmin ? (
        <Field
          label="User"
          value={user}
          onInput={setUser}
          suggestions={users.map(({ name }) => name)}
          hint="The token has the rights of this user."
        />
      ) : (
        <p>The token has your rights.</p>
      )}
      <Field label="Days until it expires" value={days} onInput={setDays} hint={`At most ${MAX_DAYS}.`} />
    </Confirm>
  );
}

function ShownOnce({ created, onClose }: { readonly created: NewToken; readonly onClose: () => void }): JSX.Element {
  const { user, token, expiresAt, pending = [] } = created;
  return (
    <Dialog title={`The new token of ${user}`} onClose={onClose}>
      <div class="prose">
        <p>
          <strong>Copy it now: it is not shown again.</strong> It counts until {clockTime(Date.parse(expiresAt))}.
        </p>
        <Code text={token} label="Copy the token" />
        <p class="note">
          Commands take it from <code>CAIRN_TOKEN</code>. Other programs send it as <code>Authorization: Bearer</code>.
        </p>
        {pending.length > 0 && <p class="warning">It does not work on {pending.join(', ')} yet.</p>}
      </div>
      <footer class="dialog-actions">
        <Button kind="primary" onClick={onClose}>
          Done
        </Button>
      </footer>
    </Dialog>
  );
}
