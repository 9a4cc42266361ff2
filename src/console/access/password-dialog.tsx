import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import * as calls from '../../client/management/calls.ts';
import { sendIfUnchanged } from '../api/conditional-change.ts';
import { ApiError, isLoginNeeded } from '../api/request.ts';
import { passwordSnippets } from '../code/admin-snippets.ts';
import { Confirm } from '../parts/confirm.tsx';
import { Field } from '../parts/fields.tsx';
import { logIn } from '../state/session.ts';
import { sayChanged } from './changes.ts';

interface PasswordDialogProps {
  readonly name: string;
  /** Changing one's own password requires the current password. */
  readonly isOwn: boolean;
  /** Without an ETag, the user only has to exist. */
  readonly etag?: string;
  readonly onSaved?: () => void;
  readonly onClose: () => void;
}

export function PasswordDialog({ name, isOwn, etag = '*', onSaved, onClose }: PasswordDialogProps): JSX.Element {
  const [currentPassword, setCurrent] = useState('');
  const [password, setPassword] = useState('');
  const [repeated, setRepeated] = useState('');
  const save = async (): Promise<void> => {
    const call = calls.setUser(name, { password, ...(isOwn && { currentPassword }) });
    const done = await sendIfUnchanged(call, etag).catch((error: unknown) => {
      if (!(error instanceof ApiError) || error.details['path'] !== '/currentPassword') throw error;
      throw new ApiError(error.status, 'wrong_password', 'the current password is wrong');
    });
    // The change has ended this login too, and the lists need a login when they are read again.
    if (isOwn) await logIn(name, password).catch(() => (isLoginNeeded.value = true));
    sayChanged(`${name} has a new password`, done);
    onSaved?.();
  };
  return (
    <Confirm
      title={`New password of ${name}`}
      action="Set the password"
      blocked={password === '' ? 'Type a password first' : password === repeated ? null : 'The two passwords differ'}
      snippets={passwordSnippets(name, isOwn)}
      onClose={onClose}
      onConfirm={save}
    >
      <p>
        All {isOwn && 'other '}logins of {name} end. Tokens of programs remain valid.
      </p>
      {isOwn && (
        <Field
          label="Current password"
          type="password"
          autocomplete="current-password"
          value={currentPassword}
          onInput={setCurrent}
          isFirst
        />
      )}
      <Field label="New password" type="password" value={password} onInput={setPassword} isFirst={!isOwn} />
      <Field label="Repeat it" type="password" value={repeated} onInput={setRepeated} />
    </Confirm>
  );
}
