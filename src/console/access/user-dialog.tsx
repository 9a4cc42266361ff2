import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { User } from '../../client/management/bodies.js';
import * as calls from '../../client/management/calls.js';
import { send } from '../api/request.js';
import { userSnippets } from '../code/admin-snippets.js';
import { Confirm } from '../parts/confirm.js';
import { Checkbox, Field, toggled } from '../parts/fields.js';
import { Failure, Loading } from '../parts/states.js';
import { usePolledList } from '../state/poll.js';
import { mustBeUnchanged, sayChanged } from './changes.js';
import { roleText } from './rules.js';

interface UserDialogProps {
  /** Null for a new user. */
  readonly user: User | null;
  readonly blocked: string | null;
  readonly onSaved: () => void;
  readonly onClose: () => void;
}

const EVERY_MS = 10_000;

/** Whether it is the name of another issuer's user: `https://login.example#ann`. */
export function isForeign(name: string): boolean {
  return name.includes('#');
}

export function UserDialog({ user, blocked, onSaved, onClose }: UserDialogProps): JSX.Element {
  // Keeps the user as it was when the dialog opened, because the list is still polled.
  const [base] = useState(user);
  const [name, setName] = useState(base?.name ?? '');
  const [password, setPassword] = useState('');
  const [roles, setRoles] = useState(base?.roles ?? []);
  const known = usePolledList(calls.listAccess('roles'), EVERY_MS);
  const hasPassword = password !== '' && !isForeign(name);
  return (
    <Confirm
      title={base === null ? 'New user' : `Roles of ${name}`}
      action={base === null ? 'Create' : 'Save'}
      blocked={blocked ?? whyNoName(name)}
      snippets={userSnippets(name || 'NAME', roles, hasPassword)}
      onClose={onClose}
      onConfirm={async () => {
        await mustBeUnchanged('users', name, base);
        const done = await send(calls.setUser(name, { roles, ...(hasPassword && { password }) }));
        sayChanged(`${base === null ? 'Created' : 'Saved'} the user ${name}`, done);
        onSaved();
      }}
    >
      {base === null && (
        <Field
          label="Name"
          value={name}
          onInput={setName}
          isFirst
          hint="Letters, digits and . _ @ -, or ISSUER#SUBJECT for a user of another issuer."
        />
      )}
      {base === null && !isForeign(name) && (
        <Field
          label="Password"
          type="password"
          value={password}
          onInput={setPassword}
          hint="Leave it empty for a program, which uses a token."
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
