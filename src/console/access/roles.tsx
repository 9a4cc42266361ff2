import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import * as calls from '../../client/management/calls.js';
import { listSnippets, roleSnippets } from '../code/admin-snippets.js';
import { Button } from '../parts/button.js';
import { Entry, EntryList } from '../parts/entry-list.js';
import { Empty } from '../parts/states.js';
import { count } from '../parts/text.js';
import { addressOf, change, route } from '../state/address.js';
import { usePolledList } from '../state/poll.js';
import { useAccessBlocked } from '../state/session.js';
import { RemoveDialog } from './remove-dialog.js';
import { RoleDialog } from './role-dialog.js';
import { roleText } from './rules.js';

const EVERY_MS = 10_000;

export function Roles(): JSX.Element {
  const roles = usePolledList(calls.listAccess('roles'), EVERY_MS);
  const users = usePolledList(calls.listAccess('users'), EVERY_MS).value;
  const blocked = useAccessBlocked('admin');
  const [isNew, setNew] = useState(false);
  const [removed, setRemoved] = useState<string | null>(null);
  const { name } = route.value;
  const open = roles.value?.find((role) => role.name === name);
  return (
    <>
      {name !== undefined && roles.value !== null && open === undefined && (
        <p class="note" role="status">
          There is no role {name}.
        </p>
      )}
      <EntryList
        noun="role"
        entries={roles}
        idOf={(role) => role.name}
        textOf={(role) => `${role.name} ${roleText(role)}`}
        empty={<Empty icon="lock" title="No roles yet" />}
        blocked={blocked}
        onNew={() => setNew(true)}
        code={() => [
          ['List the roles', listSnippets('roles')],
          ['Make a role', roleSnippets({ name: 'NAME', allow: [{ prefix: 'orders/', rights: ['read'] }] })],
        ]}
        render={(role) => {
          const owners = users?.filter((user) => user.roles.includes(role.name)).length;
          return (
            <Entry
              name={role.name}
              address={addressOf({ ...route.value, name: role.name })}
              label={owners !== undefined && <span class="label">{count(owners, 'user')}</span>}
              detail={roleText(role)}
            >
              <Button
                icon="trash"
                label={`Delete the role ${role.name}`}
                blocked={blocked ?? (owners ? `Take it from its ${count(owners, 'user')} first` : null)}
                onClick={() => setRemoved(role.name)}
              />
            </Entry>
          );
        }}
      />
      {isNew && <RoleDialog role={null} blocked={blocked} onSaved={roles.again} onClose={() => setNew(false)} />}
      {open !== undefined && (
        <RoleDialog
          key={open.name}
          role={open}
          blocked={blocked}
          onSaved={roles.again}
          onClose={() => {
            change({ name: undefined });
            roles.again();
          }}
        />
      )}
      {removed !== null && (
        <RemoveDialog
          kind="roles"
          name={removed}
          blocked={blocked}
          onRemoved={roles.again}
          onClose={() => setRemoved(null)}
        >
          <p>Tokens of another issuer that name this role lose its rights. This can't be undone.</p>
        </RemoveDialog>
      )}
    </>
  );
}
