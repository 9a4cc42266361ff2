import type { ComponentChildren, JSX } from 'preact';
import type { AccessKind } from '../../client/management/bodies.ts';
import * as calls from '../../client/management/calls.ts';
import { sendIfUnchanged } from '../api/conditional-change.ts';
import { send } from '../api/request.ts';
import { removeSnippets } from '../code/admin-snippets.ts';
import { Confirm } from '../parts/confirm.tsx';
import { sayChanged } from './changes.ts';

interface RemoveDialogProps {
  readonly kind: AccessKind;
  /** The name of a user or role, or the id of a token. */
  readonly name: string;
  /** A token has no ETag, because it never changes. */
  readonly etag?: string;
  readonly blocked: string | null;
  /** What will happen. */
  readonly children: ComponentChildren;
  readonly onClose: () => void;
}

export function RemoveDialog({ kind, name, etag, blocked, children, onClose }: RemoveDialogProps): JSX.Element {
  const [action, done] = kind === 'tokens' ? ['Revoke', 'Revoked'] : ['Delete', 'Deleted'];
  const what = `the ${kind.slice(0, -1)} ${name}`;
  return (
    <Confirm
      title={`${action} ${what}`}
      action={action}
      isDangerous
      blocked={blocked}
      snippets={removeSnippets(kind, name)}
      onClose={onClose}
      onConfirm={async () => {
        const call = calls.deleteAccess(kind, name);
        sayChanged(`${done} ${what}`, await (etag === undefined ? send(call) : sendIfUnchanged(call, etag)));
      }}
    >
      {children}
    </Confirm>
  );
}
