import type { ComponentChildren, JSX } from 'preact';
import { remove, type Kind } from '../api/access.js';
import { removeSnippets } from '../code/admin-snippets.js';
import { Confirm } from '../parts/confirm.js';
import { sayChanged } from './say-changed.js';

interface RemoveDialogProps {
  readonly kind: Kind;
  /** The name of a user or role, or the id of a token. */
  readonly name: string;
  readonly blocked: string | null;
  /** What will happen. */
  readonly children: ComponentChildren;
  readonly onRemoved: () => void;
  readonly onClose: () => void;
}

export function RemoveDialog({ kind, name, blocked, children, onRemoved, onClose }: RemoveDialogProps): JSX.Element {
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
        sayChanged(`${done} ${what}`, await remove(kind, name));
        onRemoved();
      }}
    >
      {children}
    </Confirm>
  );
}
