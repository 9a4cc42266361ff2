import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Token } from '../../client/management/bodies.js';
import * as calls from '../../client/management/calls.js';
import { clusterNow } from '../api/instants.js';
import { isLoginNeeded, send } from '../api/request.js';
import { listSnippets, replaceKeysSnippets, tokenSnippets } from '../code/admin-snippets.js';
import { Button } from '../parts/button.js';
import { Confirm } from '../parts/confirm.js';
import { Entry, EntryList } from '../parts/entry-list.js';
import { Field } from '../parts/fields.js';
import { Empty } from '../parts/states.js';
import { ago, roughly, visible } from '../parts/text.js';
import { usePolled } from '../state/poll.js';
import { useAccessBlocked } from '../state/session.js';
import { sayChanged } from './changes.js';
import { RemoveDialog } from './remove-dialog.js';
import { DEFAULT_TTL_SECONDS, TokenDialog } from './token-dialog.js';

const EVERY_MS = 10_000;
const SOON_MS = 7 * 86_400_000;
const END_ALL = 'all tokens';

async function readNewestFirst(signal: AbortSignal): Promise<readonly Token[]> {
  return (await send(calls.listAccess('tokens'), { signal })).items.toReversed();
}

/** An administrator sees the tokens of all users, the others their own. */
export function Tokens({ self }: { readonly self: string }): JSX.Element {
  const tokens = usePolled(readNewestFirst, EVERY_MS);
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
            <p>A program sends a token with each request, and has the rights of its user. Logins are not listed.</p>
          </Empty>
        }
        blocked={blocked}
        onNew={() => setDialog('new')}
        code={() => [
          ['List the tokens', listSnippets('tokens')],
          ['Make a token', tokenSnippets({ user: self, note: '', ttl: DEFAULT_TTL_SECONDS })],
        ]}
        render={(token) => (
          <Entry
            name={visible(token.note) || token.id}
            label={<Expiry leftMs={Date.parse(token.expiresAt) - clusterNow()} />}
            detail={`${token.user} · ${token.id} · made ${ago(Date.parse(token.createdAt), clusterNow())}`}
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
        <span class="note">Was a data directory or a copy of one stolen? It has the keys that sign tokens.</span>
        <Button blocked={adminBlocked} onClick={() => setDialog('end-all')}>
          End all tokens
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
          onRemoved={tokens.again}
          onClose={() => setRevoked(null)}
        >
          <p>
            Programs with this token of {revoked.user}
            {revoked.note !== '' && ` (${visible(revoked.note)})`} are refused within a second. Tokens that were made
            with it go on. This can't be undone.
          </p>
        </RemoveDialog>
      )}
    </>
  );
}

function Expiry({ leftMs }: { readonly leftMs: number }): JSX.Element {
  if (leftMs <= 0) return <span class="label bad">expired</span>;
  return <span class={leftMs < SOON_MS ? 'label warning' : 'label'}>{roughly(leftMs)} left</span>;
}

function EndAllDialog({ onClose }: { readonly onClose: () => void }): JSX.Element {
  const [typed, setTyped] = useState('');
  return (
    <Confirm
      title="End all tokens and logins"
      action="End them all"
      isDangerous
      blocked={typed === END_ALL ? null : `Type "${END_ALL}" first`}
      snippets={replaceKeysSnippets()}
      onClose={onClose}
      onConfirm={async () => {
        sayChanged('All tokens and logins have ended', await send(calls.replaceSigningKeys));
        isLoginNeeded.value = true;
      }}
    >
      <p>
        The cluster replaces the keys that sign tokens. Every program is refused until it has a new token, and everybody
        has to log in again, you too.
      </p>
      <Field label={`To go on, type "${END_ALL}"`} value={typed} onInput={setTyped} isFirst />
    </Confirm>
  );
}
