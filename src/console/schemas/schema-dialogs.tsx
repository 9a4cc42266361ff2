import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { SchemaChange, SchemaMode } from '../../client/management/bodies.ts';
import * as calls from '../../client/management/calls.ts';
import { sendIfUnchanged } from '../api/conditional-change.ts';
import type { PrefixSchema } from '../api/schemas.ts';
import { deleteSchemaSnippets, setSchemaSnippets } from '../code/admin-snippets.ts';
import { Confirm } from '../parts/confirm.tsx';
import { Select } from '../parts/fields.tsx';
import { count, visible } from '../parts/text.ts';
import { showToast } from '../parts/toasts.tsx';
import { changeIfStillAt, route } from '../state/address.ts';
import { currentSchemas, readSchemasAgain } from './current-schemas.ts';

const MODES: Readonly<Record<SchemaMode, string>> = {
  enforce: 'enforce: refuse values that do not fit',
  warn: 'warn: accept values that do not fit, but count and log them',
};

interface SetSchemaDialogProps {
  readonly prefix: string;
  readonly text: string;
  readonly replaced: PrefixSchema | undefined;
  /** The mode that is proposed. */
  readonly mode: SchemaMode;
  readonly blocked: string | null;
  readonly onSaved?: () => void;
  readonly onClose: () => void;
}

export function SetSchemaDialog(props: SetSchemaDialogProps): JSX.Element {
  const { prefix, text, blocked, onSaved, onClose } = props;
  const [replaced] = useState(props.replaced);
  const [mode, setMode] = useState(props.mode);
  return (
    <Confirm
      title={`Set the schema of ${visible(prefix)}`}
      action="Set the schema"
      blocked={blocked}
      {...(blocked === null && { snippets: setSchemaSnippets(prefix, text, mode) })}
      onClose={onClose}
      onConfirm={async () => {
        const done = await changeSchema(calls.setSchema(prefix, text, mode), replaced);
        onSaved?.();
        showToast(
          sentenceOf(`The schema of ${visible(prefix)} ${mode === 'warn' ? 'only warns' : 'is enforced'}`, done),
        );
      }}
    >
      {blocked !== null && <p class="warning">{blocked}.</p>}
      {replaced?.schemaVersion !== undefined && text !== replaced.text && (
        <p class="warning">
          A different schema loses the schema version {replaced.schemaVersion}, so an application may replace it at its
          next start.
        </p>
      )}
      <Select label="Mode" value={mode} options={MODES} onChange={setMode} />
      <p>
        Values that are already stored stay as they are, even if they do not fit the schema. Only later writes are
        checked.
      </p>
    </Confirm>
  );
}

interface DeleteSchemaDialogProps {
  readonly schema: PrefixSchema;
  readonly blocked: string | null;
  readonly onDeleted: () => void;
  readonly onClose: () => void;
}

export function DeleteSchemaDialog({ schema, blocked, onDeleted, onClose }: DeleteSchemaDialogProps): JSX.Element {
  const [shown] = useState(schema);
  const { prefix, text, mode, schemaVersion } = shown;
  const above = currentSchemas.value?.findLast((each) => each.prefix !== prefix && prefix.startsWith(each.prefix));
  const undo = async (): Promise<void> => {
    await changeSchema(calls.setSchema(prefix, text, mode, schemaVersion), undefined);
  };
  return (
    <Confirm
      title={`Delete the schema of ${visible(prefix)}`}
      action="Delete"
      isDangerous
      blocked={blocked}
      snippets={deleteSchemaSnippets(prefix)}
      onClose={onClose}
      onConfirm={async () => {
        const start = route.peek();
        const done = await changeSchema(calls.deleteSchema(prefix), shown);
        onDeleted();
        changeIfStillAt(start, { name: undefined });
        showToast(sentenceOf(`Deleted the schema of ${visible(prefix)}`, done), { label: 'Undo', run: undo });
      }}
    >
      <p>
        {above === undefined
          ? 'Any value can then be written under this prefix.'
          : `The schema of ${visible(above.prefix)} then applies to this prefix.`}{' '}
        Stored values stay as they are.
      </p>
    </Confirm>
  );
}

/** Sends the call if the schema is still `shown`. The page then shows the new schema, or the conflicting one. */
async function changeSchema<Json>(call: calls.Call<Json>, shown: PrefixSchema | undefined): Promise<Json> {
  try {
    return await sendIfUnchanged(call, shown && `"${shown.version}"`);
  } finally {
    await readSchemasAgain();
  }
}

function sentenceOf(done: string, { unchecked = [], pending = [] }: SchemaChange): string {
  const sentences = [done];
  if (pending.length > 0) sentences.push(`It is not in effect in ${count(pending.length, 'partition')} yet`);
  if (unchecked.length > 0) sentences.push(`Nothing checks these keywords: ${unchecked.join(', ')}`);
  return sentences.join('. ');
}
