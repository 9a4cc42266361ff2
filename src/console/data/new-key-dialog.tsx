import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { Confirm } from '../parts/confirm.tsx';
import { Field } from '../parts/fields.tsx';
import { change } from '../state/address.ts';
import { beginKey } from './open-key.ts';

const MAX_BYTES = 4_096;

/** Asks for the name only. The value is written in the editor. */
export function NewKeyDialog({
  prefix,
  onClose,
}: {
  readonly prefix: string;
  readonly onClose: () => void;
}): JSX.Element {
  const [name, setName] = useState(prefix);
  const length = new TextEncoder().encode(name).length;
  const blocked =
    length === 0 ? 'Type a name first' : length > MAX_BYTES ? `A key has at most ${MAX_BYTES} bytes` : null;
  return (
    <Confirm
      title="New key"
      action="Write its value"
      blocked={blocked}
      onClose={onClose}
      onConfirm={async () => {
        beginKey(name);
        change({ key: name, tab: undefined, at: undefined });
      }}
    >
      <Field label="Key" value={name} onInput={setName} placeholder="user:42" isFirst />
      <p class="note">
        Parts that are separated by <code>/</code> or <code>:</code> become a tree. If the key exists, you see its value
        and nothing is overwritten.
      </p>
    </Confirm>
  );
}
