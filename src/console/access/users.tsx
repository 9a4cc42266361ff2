import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { User } from '../../client/management/bodies.js';
import * as calls from '../../client/management/calls.js';
import { listSnippets, userSnippets } from '../code/admin-snippets.js';
import { Button } from '../parts/button.js';
import { Entry, EntryList } from '../parts/entry-list.js';
import { Empty } from '../parts/states.js';
import { addressOf, change, route } from '../state/address.js';
import { usePolledList } from '../state/poll.js';
import { useAccessBlocked } from '../state/session.js';
import { PasswordDialog } from './password-dialog.js';
import { RemoveDialog } from './remove-dialog.js';
import { RightDialog } from './right-dialog.js';
import { isForeign, UserDialog } from './user-dialog.js';

const EVERY_MS = 10_000;

export function Users({ self }: { readonly self: string }): JSX.Element {
  const users = usePolledList(calls.listAccess('users'), EVERY_MS);
  const blocked = useAccessBlocked('admin');
  const [dialog, setDialog] = useState<'new' | readonly ['password' | 'right' | 'delete', User] | null>(null);
  const [action, chosen] = dialog === null || dialog === 'new' ? [] : dialog;
  const { name } = route.value;
  const open = users.value?.find((user) => user.name === name);
  const close = (): void => setDialog(null);
  return (
    <>
      {name !== undefined && users.value !== null && open === undefined && (
        <p class="note" role="status">
          There is no user {name}.
        </p>
      )}
      <EntryList
        noun="user"
        entries={users}
        idOf={(user) => user.name}
        textOf={(user) => `${user.name} ${user.roles.join(' ')}`}
        empty={<Empty icon="user" title="No users yet" />}
        blocked={blocked}
        onNew={() => setDialog('new')}
        code={() => [
          ['List the users', listSnippets('users')],
          ['Make a user', userSnippets('NAME', ['ROLE'], true)],
        ]}
        render={(user) => (
          <Entry
            name={user.name}
            address={addressOf({ ...route.value, name: user.name })}
            label={user.name === self && <span class="label moving">you</span>}
            detail={`${user.roles.join(', ') || 'No roles'}${user.hasPassword ? '' : ' · no password'}`}
          >
            <Button icon="check" label={`Check a right of ${user.name}`} onClick={() => setDialog(['right', user])} />
            <Button
              icon="key"
              label={`Set the password of ${user.name}`}
              blocked={blocked ?? (isForeign(user.name) ? 'A user of another issuer has no password here' : null)}
              onClick={() => setDialog(['password', user])}
            />
            <Button
              icon="trash"
              label={`Delete the user ${user.name}`}
              blocked={blocked}
              onClick={() => setDialog(['delete', user])}
            />
          </Entry>
        )}
      />
      {dialog === 'new' && <UserDialog user={null} blocked={blocked} onSaved={users.again} onClose={close} />}
      {open !== undefined && (
        <UserDialog
          key={open.name}
          user={open}
          blocked={blocked}
          onSaved={users.again}
          onClose={() => {
            change({ name: undefined });
            users.again();
          }}
        />
      )}
      {action === 'right' && chosen !== undefined && <RightDialog user={chosen.name} onClose={close} />}
      {action === 'password' && chosen !== undefined && (
        <PasswordDialog
          name={chosen.name}
          isOwn={chosen.name === self && chosen.hasPassword}
          onSaved={users.again}
          onClose={close}
        />
      )}
      {action === 'delete' && chosen !== undefined && (
        <RemoveDialog kind="users" name={chosen.name} blocked={blocked} onRemoved={users.again} onClose={close}>
          <p>
            All logins and tokens of {chosen.name} end within a second{chosen.name === self && ', and that is you'}.
            Keys stay as they are. This can't be undone.
          </p>
        </RemoveDialog>
      )}
    </>
  );
}
