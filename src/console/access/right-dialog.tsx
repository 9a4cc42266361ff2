import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { RightQuestion } from '../../client/management/bodies.js';
import * as calls from '../../client/management/calls.js';
import { send } from '../api/request.js';
import { questionSnippets } from '../code/admin-snippets.js';
import { SameAsCode } from '../code/code-block.js';
import { Dialog } from '../parts/dialog.js';
import { Field, Select } from '../parts/fields.js';
import { describedError } from '../parts/states.js';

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

/** Asks the node whether a user may do something, as `cairn auth can-i` does. */
export function RightDialog({ user, onClose }: { readonly user: string; readonly onClose: () => void }): JSX.Element {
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
