import { signal, useComputed } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { SchemaMode } from '../../client/management/bodies.ts';
import type { PrefixSchema } from '../api/schemas.ts';
import {
  checkSchemaSnippets,
  deleteSchemaSnippets,
  getSchemaSnippets,
  setSchemaSnippets,
  typesCommand,
} from '../code/admin-snippets.ts';
import { Code } from '../code/code-block.tsx';
import { CodeButton, type Action } from '../code/code-button.tsx';
import { Conflict } from '../json/conflict.tsx';
import { Editor } from '../json/editor.tsx';
import { syntaxProblem } from '../json/syntax.ts';
import { indented } from '../json/text.ts';
import { Button } from '../parts/button.tsx';
import { Card } from '../parts/card.tsx';
import { Icon } from '../parts/icons.tsx';
import { shortcuts } from '../parts/shortcuts.ts';
import { Failure } from '../parts/states.tsx';
import { visible } from '../parts/text.ts';
import { addressOf, go } from '../state/address.ts';
import { useBlocked } from '../state/session.ts';
import { currentSchemas, schemasError } from './current-schemas.ts';
import { SchemaCheck } from './schema-check.tsx';
import { DeleteSchemaDialog, SetSchemaDialog } from './schema-dialogs.tsx';
import { SchemaLabels } from './schema-mark.tsx';

export const FIRST_TEXT = '{\n  "type": "object",\n  "required": [],\n  "properties": {}\n}';

interface Draft {
  readonly text: string;
  /** What the text was changed from; undefined: there was no schema. */
  readonly base: PrefixSchema | undefined;
}

/** Changes that are not saved yet, by prefix. They survive a visit to another page. */
const drafts = signal<ReadonlyMap<string, Draft>>(new Map());

/** The prefix whose editor takes the focus as soon as it is shown. */
export const prefixToFocus = signal<string | null>(null);

export function hasSchemaDrafts(): boolean {
  return drafts.peek().size > 0;
}

function setDraft(prefix: string, draft: Draft | null): void {
  const next = new Map(drafts.peek());
  if (draft === null) next.delete(prefix);
  else next.set(prefix, draft);
  drafts.value = next;
}

function storedSchema(prefix: string): PrefixSchema | undefined {
  return currentSchemas.value?.find((schema) => schema.prefix === prefix);
}

function shownText(schema: PrefixSchema | undefined): string {
  if (schema === undefined) return FIRST_TEXT;
  return schema.text.includes('\n') ? schema.text : indented(schema.text);
}

function edit(prefix: string, text: string): void {
  const { base } = drafts.peek().get(prefix) ?? { base: storedSchema(prefix) };
  setDraft(prefix, text === shownText(base) ? null : { text, base });
}

export function SchemaEditor({ prefix }: { readonly prefix: string }): JSX.Element {
  const [dialog, setDialog] = useState<'save' | 'delete' | SchemaMode | null>(null);
  const blocked = useBlocked('admin');
  const text = useComputed(() => drafts.value.get(prefix)?.text ?? shownText(storedSchema(prefix)));
  const stored = storedSchema(prefix);
  const draft = drafts.value.get(prefix);
  const problem = syntaxProblem(text.value);
  const noJson = problem === null ? null : `This is not valid JSON: ${problem.message}`;
  const isConflict = draft !== undefined && draft.base?.text !== stored?.text;
  const saveBlocked =
    blocked ??
    noJson ??
    (isConflict ? 'Someone else changed this schema. Resolve the conflict before saving.' : null) ??
    (stored !== undefined && draft === undefined ? 'Nothing has changed' : null);
  const otherMode = stored?.mode === 'warn' ? 'enforce' : 'warn';
  const close = (): void => setDialog(null);
  const discard = (): void => setDraft(prefix, null);
  // The user may close a dialog and type on while its request is under way.
  const discardUnlessEdited = (): void => {
    if (drafts.peek().get(prefix)?.text === draft?.text) discard();
  };
  useEffect(() => shortcuts({ 'mod+s': () => setDialog('save'), Escape: () => go({ view: 'schemas' }) }), []);
  return (
    <>
      <header class="page-head">
        <div class="schema-title">
          <a class="button quiet only-icon" href={addressOf({ view: 'schemas' })} aria-label="All schemas">
            <Icon name="back" />
          </a>
          <h1>
            Schema of <span class="mono">{visible(prefix)}</span>
          </h1>
          {stored === undefined ? <span class="label">not set</span> : <SchemaLabels {...stored} />}
        </div>
        <div class="actions">
          {draft !== undefined && <Button onClick={discard}>Discard</Button>}
          {stored !== undefined && (
            <Button blocked={blocked} onClick={() => setDialog(otherMode)}>
              {otherMode === 'warn' ? 'Only warn' : 'Enforce'}
            </Button>
          )}
          <Button kind="primary" title="Save (Ctrl S)" blocked={saveBlocked} onClick={() => setDialog('save')}>
            Save
          </Button>
          {stored !== undefined && (
            <Button icon="trash" label="Delete this schema" blocked={blocked} onClick={() => setDialog('delete')} />
          )}
          <CodeButton actions={() => actionsOf(prefix, problem === null ? text.value : null, stored)} />
        </div>
      </header>
      {schemasError.value !== null && <Failure error={schemasError.value} isSmall />}
      {stored?.warning !== undefined && <p class="warning">{visible(stored.warning)}</p>}
      {isConflict && (
        <Conflict
          noun="schema"
          theirs={stored ?? null}
          mine={draft.text}
          isJson={problem === null}
          onDiscard={discard}
          onKeep={() => setDraft(prefix, { ...draft, base: stored })}
        />
      )}
      <div class="card schema-text">
        <Editor
          text={text}
          isJson
          isReadOnly={blocked !== null}
          label={`Schema of ${visible(prefix)}`}
          onChange={(next) => edit(prefix, next)}
          onFocused={prefixToFocus.value === prefix ? () => (prefixToFocus.value = null) : undefined}
        />
      </div>
      <SchemaCheck prefix={prefix} text={text.value} blocked={noJson} />
      {stored !== undefined && (
        <Card name="types" title="TypeScript types for these values">
          <div class="card-body">
            <Code text={typesCommand(prefix)} />
          </div>
        </Card>
      )}
      {dialog === 'save' && (
        <SetSchemaDialog
          prefix={prefix}
          text={text.value}
          replaced={stored}
          mode={stored?.mode ?? 'enforce'}
          blocked={saveBlocked}
          onSaved={discardUnlessEdited}
          onClose={close}
        />
      )}
      {(dialog === 'warn' || dialog === 'enforce') && stored !== undefined && (
        <SetSchemaDialog
          prefix={prefix}
          text={stored.text}
          replaced={stored}
          mode={dialog}
          blocked={blocked}
          onClose={close}
        />
      )}
      {dialog === 'delete' && stored !== undefined && (
        <DeleteSchemaDialog schema={stored} blocked={blocked} onDeleted={discardUnlessEdited} onClose={close} />
      )}
    </>
  );
}

/** `text` null: the editor has no JSON. */
function actionsOf(prefix: string, text: string | null, stored: PrefixSchema | undefined): Action[] {
  const withText: Action[] =
    text === null
      ? []
      : [
          ['Check the stored values', checkSchemaSnippets(prefix, text)],
          ['Set', setSchemaSnippets(prefix, text, stored?.mode ?? 'enforce')],
        ];
  return [['Read', getSchemaSnippets(prefix)], ...withText, ['Delete', deleteSchemaSnippets(prefix)]];
}
