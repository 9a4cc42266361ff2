import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { IndexDefinitionJson, IndexJson } from '../../base/query-json.ts';
import * as calls from '../../client/management/calls.ts';
import { send } from '../api/request.ts';
import { createIndexSnippets, deleteIndexSnippets } from '../code/admin-snippets.ts';
import { Confirm } from '../parts/confirm.tsx';
import { Field } from '../parts/fields.tsx';
import { showToast } from '../parts/toasts.tsx';
import { parsePathList, pathListText } from '../query/paths.ts';
import { currentIndexes, readIndexesAgain } from './current-indexes.ts';
import { proposedName } from './index-name.ts';

interface NewIndexDialogProps {
  /** The initial values of the fields. */
  readonly proposal?: IndexDefinitionJson;
  readonly onClose: () => void;
}

export function NewIndexDialog({ proposal, onClose }: NewIndexDialogProps): JSX.Element {
  const [prefix, setPrefix] = useState(proposal?.prefix ?? '');
  const [fields, setFields] = useState(pathListText(proposal?.fields ?? []));
  const [typedName, setTypedName] = useState<string | null>(null);
  const [taken] = useState(() => (currentIndexes.peek() ?? []).map((index) => index.name));
  const definition = { prefix, fields: parsePathList(fields) };
  const hasFields = definition.fields.length > 0;
  const name = typedName ?? (hasFields ? proposedName(definition, taken) : '');
  const blocked = hasFields ? whyNoName(name) : 'Type at least one field first';
  return (
    <Confirm
      title="New index"
      action="Create the index"
      blocked={blocked}
      {...(blocked === null && { snippets: createIndexSnippets(name, definition) })}
      onClose={onClose}
      onConfirm={async () => {
        const { state } = await send(calls.createIndex(name, definition));
        await readIndexesAgain();
        showToast(state === 'ready' ? `The index ${name} is ready` : `Created the index ${name}`);
      }}
    >
      <Field
        label="Prefix"
        value={prefix}
        onInput={setPrefix}
        placeholder="order:"
        isFirst={proposal === undefined}
        hint="Without a prefix, the index covers all keys."
      />
      <Field
        label="Fields"
        value={fields}
        onInput={setFields}
        placeholder="status, createdAt"
        hint="Up to 4 JSON paths, separated by commas. First list those that your queries test for equality, then the one that they use for a range or for sorting. To index the elements of an array, write tags[]."
      />
      <Field label="Name" value={name} onInput={setTypedName} isFirst={proposal !== undefined} />
      <p>
        The index is built in the background, while reads and writes continue. It makes writes of its keys a bit slower.
      </p>
    </Confirm>
  );
}

function whyNoName(name: string): string | null {
  if (name === '') return 'Type a name first';
  return name === '.' || name === '..' ? 'This name cannot be used in a URL. Choose another name' : null;
}

interface DeleteIndexDialogProps {
  readonly index: IndexJson;
  readonly onClose: () => void;
}

export function DeleteIndexDialog({ index, onClose }: DeleteIndexDialogProps): JSX.Element {
  const { name } = index;
  const createAgain = async (): Promise<void> => {
    await send(calls.createIndex(name, index));
    await readIndexesAgain();
  };
  return (
    <Confirm
      title={`Delete the index ${name}`}
      action="Delete"
      isDangerous
      snippets={deleteIndexSnippets(name)}
      onClose={onClose}
      onConfirm={async () => {
        await send(calls.deleteIndex(name));
        await readIndexesAgain();
        showToast(`Deleted the index ${name}`, { label: 'Build it again', run: createAgain });
      }}
    >
      <p>
        Keys and values stay as they are. Queries find the same keys without the index, but may be slower or reach their
        timeout. Queries that request this index by name will fail.
      </p>
    </Confirm>
  );
}
