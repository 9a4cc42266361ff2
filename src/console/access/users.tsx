import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { RightQuestion, User } from '../../client/management/bodies.ts';
import * as calls from '../../client/management/calls.ts';
import { sendIfUnchanged } from '../api/conditional-change.ts';
import { send } from '../api/request.ts';
import { listSnippets, questionSnippets, userSnippets } from '../code/admin-snippets.ts';
import { SameAsCode } from '../code/code-block.tsx';
import { Button } from '../parts/button.tsx';
import { Confirm } from '../parts/confirm.tsx';
import { Dialog } from '../parts/dialog.tsx';
import { Entry, EntryList } from '../parts/entry-list.tsx';
import { Checkbox, Field, Select, toggled } from '../parts/fields.tsx';
import { describedError, Empty, Failure, Loading } from '../parts/states.tsx';
import { addressOf, changeIfStillAt, route } from '../state/address.ts';
import { useAccessBlocked } from '../state/session.ts';
import { sayChanged, useEntries, type Tagged } from './changes.ts';
import { PasswordDialog } from './password-dialog.tsx';
import { RemoveDialog } from './remove-dialog.tsx';
import { roleText } from './roles.tsx';

const RIGHTS = {
  read: 'read',
  write: 'write',
  metrics: 'metrics',
  backup: 'backup',
  feeds: 'feeds',
  mirror: 'mirror',
  standby: 'standby',
  admin: 'admin',
};
const SCOPES = { key: 'One key', prefix: 'All keys with a prefix' };
const TYPING_MS = 200;

export function Users({ self }: { readonly self: string }): JSX.Element {
  const users = useEntries('users');
  const blocked = useAccessBlocked('admin');
  const [dialog, setDialog] = useState<'new' | readonly ['password' | 'right' | 'delete', Tagged<User>] | null>(null);
  const [action, chosen] = dialog === null || dialog === 'new' ? [] : dialog;
  const shown = route.value;
  const { name } = shown;
  const open = users.value?.find((user) => user.name === name);
  // The list is outdated after a change, and after a conflict too.
  const close = (): void => {
    setDialog(null);
    users.again();
  };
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
          ['Create a user', userSnippets('NAME', ['ROLE'], true)],
        ]}
        render={(user) => (
          <Entry
            name={user.name}
            address={addressOf({ ...shown, name: user.name })}
            label={user.name === self && <span class="label moving">you</span>}
            detail={`${user.roles.join(', ') || 'No roles'}${user.hasPassword ? '' : ' · no password'}`}
          >
            <Button icon="check" label={`Check a right of ${user.name}`} onClick={() => setDialog(['right', user])} />
            <Button
              icon="key"
              label={`Set the password of ${user.name}`}
              blocked={
                blocked ??
                (isForeign(user.name)
                  ? 'This user logs in through an external identity provider, and has no password in Cairn'
                  : null)
              }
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
      {dialog === 'new' && <UserDialog user={null} blocked={blocked} onClose={close} />}
      {open !== undefined && (
        <UserDialog
          key={open.name}
          user={open}
          blocked={blocked}
          onClose={() => {
            changeIfStillAt(shown, { name: undefined });
            users.again();
          }}
        />
      )}
      {action === 'right' && chosen !== undefined && <RightDialog user={chosen.name} onClose={close} />}
      {action === 'password' && chosen !== undefined && (
        <PasswordDialog
          name={chosen.name}
          isOwn={chosen.name === self && chosen.hasPassword}
          etag={chosen.etag}
          onClose={close}
        />
      )}
      {action === 'delete' && chosen !== undefined && (
        <RemoveDialog kind="users" name={chosen.name} etag={chosen.etag} blocked={blocked} onClose={close}>
          <p>
            All logins and tokens of {chosen.name} end within a second
            {chosen.name === self && ', including your current login'}. Keys stay as they are. This can't be undone.
          </p>
        </RemoveDialog>
      )}
    </>
  );
}

/** Asks the node whether a user may do something, as `cairn auth can-i` does. */
function RightDialog({ user, onClose }: { readonly user: string; readonly onClose: () => void }): JSX.Element {
  const [right, setRight] = useState<keyof typeof RIGHTS>('read');
  const [scope, setScope] = useState<keyof typeof SCOPES>('key');
  const [text, setText] = useState('');
  const [answer, setAnswer] = useState('');
  const isOnKeys = right === 'read' || right === 'write';
  const question: RightQuestion = { user, right, ...(isOnKeys && { [scope]: text }) };
  useEffect(() => {
    setAnswer(question.key === '' ? 'Type a key.' : 'Asking…');
    if (question.key === '') return;
    let isCurrent = true;
    const timer = setTimeout(() => {
      void send(calls.checkRight(question))
        .then(
          ({ allowed, reason }) => (allowed ? `Yes, ${user} may do this.` : `No: ${reason}.`),
          (error: unknown) => describedError(error).text,
        )
        .then((found) => isCurrent && setAnswer(found));
    }, TYPING_MS);
    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [user, right, scope, text]);
  return (
    <Dialog title={`Check a right of ${user}`} onClose={onClose}>
      <Select label="Right" value={right} options={RIGHTS} onChange={setRight} />
      {isOnKeys && <Select label="On" value={scope} options={SCOPES} onChange={setScope} />}
      {isOnKeys && <Field label={scope === 'key' ? 'Key' : 'Prefix'} value={text} onInput={setText} isFirst />}
      <p class="answer" role="status">
        {answer}
      </p>
      <SameAsCode snippets={questionSnippets(question)} />
    </Dialog>
  );
}

interface UserDialogProps {
  /** Null for a new user. */
  readonly user: Tagged<User> | null;
  readonly blocked: string | null;
  readonly onClose: () => void;
}

/** Whether it is the name of another issuer's user: `https://login.example#ann`. */
function isForeign(name: string): boolean {
  return name.includes('#');
}

function UserDialog({ user, blocked, onClose }: UserDialogProps): JSX.Element {
  // Keeps the user as it was when the dialog opened, because the list is still polled.
  const [base] = useState(user);
  const [name, setName] = useState(base?.name ?? '');
  const [password, setPassword] = useState('');
  const [roles, setRoles] = useState(base?.roles ?? []);
  const known = useEntries('roles');
  const hasPassword = password !== '' && !isForeign(name);
  return (
    <Confirm
      title={base === null ? 'New user' : `Roles of ${name}`}
      action={base === null ? 'Create' : 'Save'}
      blocked={blocked ?? whyNoName(name)}
      snippets={userSnippets(name || 'NAME', roles, hasPassword)}
      onClose={onClose}
      onConfirm={async () => {
        const done = await sendIfUnchanged(
          calls.setUser(name, { roles, ...(hasPassword && { password }) }),
          base?.etag,
        );
        sayChanged(`${base === null ? 'Created' : 'Saved'} the user ${name}`, done);
      }}
    >
      {base === null && (
        <Field
          label="Name"
          value={name}
          onInput={setName}
          isFirst
          hint="Letters, digits and . _ @ -, or ISSUER#SUBJECT for a user from an external identity provider."
        />
      )}
      {base === null && !isForeign(name) && (
        <Field
          label="Password"
          type="password"
          value={password}
          onInput={setPassword}
          hint="Leave the password empty if this user is a program that authenticates with a token."
        />
      )}
      <fieldset>
        <legend>Roles</legend>
        {known.error !== null && <Failure error={known.error} isSmall />}
        {known.value === null && known.error === null && <Loading what="the roles" />}
        <div class="checkboxes">
          {known.value?.map((role) => (
            <Checkbox
              key={role.name}
              isChecked={roles.includes(role.name)}
              onChange={(isIn) => setRoles(toggled(roles, role.name, isIn))}
            >
              {role.name} <small class="note">{roleText(role)}</small>
            </Checkbox>
          ))}
        </div>
      </fieldset>
    </Confirm>
  );
}

function whyNoName(name: string): string | null {
  if (name === '') return 'Type a name first';
  // A browser would resolve the names `.` and `..` as parts of the path.
  return /^[A-Za-z0-9]/.test(name) || isForeign(name) ? null : 'A name begins with a letter or a digit';
}
