import type { JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';
import type { NewToken, Token } from '../../client/management/bodies.ts';
import * as calls from '../../client/management/calls.ts';
import { clusterNow } from '../api/cluster-time.ts';
import { isLoginNeeded, send } from '../api/request.ts';
import { listSnippets, replaceKeysSnippets, tokenSnippets } from '../code/admin-snippets.ts';
import { Code } from '../code/code-block.tsx';
import { Button } from '../parts/button.tsx';
import { Confirm } from '../parts/confirm.tsx';
import { Notice } from '../parts/dialog.tsx';
import { Entry, EntryList } from '../parts/entry-list.tsx';
import { Field } from '../parts/fields.tsx';
import { Empty } from '../parts/states.tsx';
import { ago, clockTime, roughly, visible } from '../parts/text.ts';
import { showWarning } from '../parts/toasts.tsx';
import { useLoaded, usePolled } from '../state/poll.ts';
import { useAccessBlocked } from '../state/session.ts';
import { useIsMounted } from '../state/use-is-mounted.ts';
import { sayChanged, useRefreshAfterChanges } from './changes.ts';
import { RemoveDialog } from './remove-dialog.tsx';

const EVERY_MS = 10_000;
const SOON_MS = 14 * 86_400_000;
const END_ALL = 'all tokens';

const DAY_SECONDS = 86_400;
const MAX_DAYS = 366;
const MAX_NOTE_CHARACTERS = 200;
const DEFAULT_TTL_SECONDS = 90 * DAY_SECONDS;

async function readNewestFirst(signal: AbortSignal): Promise<readonly Token[]> {
  return (await send(calls.listAccess('tokens'), { signal })).items.toReversed();
}

/** An administrator sees the tokens of all users, the others their own. */
export function Tokens({ self }: { readonly self: string }): JSX.Element {
  const tokens = usePolled(readNewestFirst, EVERY_MS);
  useRefreshAfterChanges(tokens.again);
  const blocked = useAccessBlocked(null);
  const adminBlocked = useAccessBlocked('admin');
  const [dialog, setDialog] = useState<'new' | 'end-all' | null>(null);
  const [revoked, setRevoked] = useState<Token | null>(null);
  const close = (): void => setDialog(null);
  return (
    <>
      <EntryList
        noun="token"
        entries={tokens}
        idOf={({ id }) => id}
        textOf={({ id, user, note }) => `${id} ${user} ${note}`}
        empty={
          <Empty icon="key" title="No tokens yet">
            <p>
              A program sends a token with each request, and has the rights of the token's user. Tokens from password
              logins are not listed here.
            </p>
          </Empty>
        }
        blocked={blocked}
        onNew={() => setDialog('new')}
        code={() => [
          ['List the tokens', listSnippets('tokens')],
          ['Create a token', tokenSnippets({ user: self, note: '', ttl: DEFAULT_TTL_SECONDS })],
        ]}
        render={(token) => (
          <Entry
            name={visible(token.note) || token.id}
            label={<Expiry token={token} />}
            detail={`${token.user} · ${token.id} · created ${ago(Date.parse(token.createdAt), clusterNow())}`}
          >
            <Button
              icon="trash"
              label={`Revoke the token ${token.id}`}
              blocked={blocked}
              onClick={() => setRevoked(token)}
            />
          </Entry>
        )}
      />
      <p class="aside">
        <span class="note">
          If a data directory or a copy of one was stolen, revoke all tokens: the directory contains the keys that sign
          them.
        </span>
        <Button blocked={adminBlocked} onClick={() => setDialog('end-all')}>
          Revoke all tokens
        </Button>
      </p>
      {dialog === 'new' && (
        <TokenDialog self={self} isAdmin={adminBlocked === null} onCreated={tokens.again} onClose={close} />
      )}
      {dialog === 'end-all' && <EndAllDialog onClose={close} />}
      {revoked !== null && (
        <RemoveDialog
          kind="tokens"
          name={revoked.id}
          blocked={blocked}
          onClose={() => {
            setRevoked(null);
            tokens.again();
          }}
        >
          <p>
            Programs with this token of {revoked.user}
            {revoked.note !== '' && ` (${visible(revoked.note)})`} are refused within a second. Tokens that were created
            with it remain valid. This can't be undone.
          </p>
        </RemoveDialog>
      )}
    </>
  );
}

function Expiry({ token }: { readonly token: Token }): JSX.Element {
  if (token.state === 'revoked') return <span class="label bad">revoked</span>;
  const leftMs = Date.parse(token.expiresAt) - clusterNow();
  if (leftMs <= 0) return <span class="label bad">expired</span>;
  return <span class={leftMs < SOON_MS ? 'label warning' : 'label'}>{roughly(leftMs)} left</span>;
}

function EndAllDialog({ onClose }: { readonly onClose: () => void }): JSX.Element {
  const [typed, setTyped] = useState('');
  return (
    <Confirm
      title="Revoke all tokens and logins"
      action="Revoke them all"
      isDangerous
      blocked={typed === END_ALL ? null : `Type "${END_ALL}" first`}
      snippets={replaceKeysSnippets()}
      onClose={onClose}
      onConfirm={async () => {
        sayChanged('All tokens and logins are revoked', await send(calls.replaceSigningKeys));
        isLoginNeeded.value = true;
      }}
    >
      <p>
        The cluster replaces the keys that sign tokens. Every program is refused until it has a new token, and everybody
        has to log in again, including you.
      </p>
      <Field label={`To continue, type "${END_ALL}"`} value={typed} onInput={setTyped} isFirst />
    </Confirm>
  );
}

interface TokenDialogProps {
  readonly self: string;
  /** Only an administrator can make tokens for others. */
  readonly isAdmin: boolean;
  readonly onCreated: () => void;
  readonly onClose: () => void;
}

/**
 * Asks for a token and shows it. The token is only in the state of this dialog, and ends with it.
 */
function TokenDialog({ self, isAdmin, onCreated, onClose }: TokenDialogProps): JSX.Element {
  const [user, setUser] = useState(self);
  const [note, setNote] = useState('');
  const [days, setDays] = useState(String(DEFAULT_TTL_SECONDS / DAY_SECONDS));
  // If this fails, a name can be typed without suggestions.
  const users =
    useLoaded(isAdmin ? (signal) => send(calls.listAccess('users'), { signal }) : null, [isAdmin]).value?.items ?? [];
  const [created, setCreated] = useState<NewToken | null>(null);
  const isSent = useRef(false);
  const isMounted = useIsMounted();

  if (created !== null) return <ShownOnce created={created} onClose={onClose} />;
  const wanted = { user, note, ttl: Math.round(Number(days) * DAY_SECONDS) };
  const blocked = whyNotCreated(user, note, wanted.ttl);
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
        if (!isMounted()) showWarning('You left before the new token was shown. Revoke it, and create another one.');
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

function whyNotCreated(user: string, note: string, ttlSeconds: number): string | null {
  if (user === '') return 'Type a user first';
  if (note.length > MAX_NOTE_CHARACTERS) return `A note has at most ${MAX_NOTE_CHARACTERS} characters`;
  if (ttlSeconds >= 1 && ttlSeconds <= MAX_DAYS * DAY_SECONDS) return null;
  return `Expected a number of days above 0, and at most ${MAX_DAYS}`;
}

function ShownOnce({ created, onClose }: { readonly created: NewToken; readonly onClose: () => void }): JSX.Element {
  const { user, token, expiresAt, pending = [] } = created;
  return (
    <Notice title={`The new token of ${user}`} onClose={onClose}>
      <p>
        <strong>Copy it now: it is not shown again.</strong> It is valid until {clockTime(Date.parse(expiresAt))}.
      </p>
      <Code text={token} label="Copy the token" />
      <p class="note">
        Commands take it from <code>CAIRN_TOKEN</code>. Other programs send it as <code>Authorization: Bearer</code>.
      </p>
      {pending.length > 0 && <p class="warning">It does not work on {pending.join(', ')} yet.</p>}
    </Notice>
  );
}
