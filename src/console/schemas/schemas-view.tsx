import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { listSchemasSnippets, setSchemaSnippets } from '../code/admin-snippets.ts';
import { compact } from '../json/text.ts';
import { Confirm } from '../parts/confirm.tsx';
import { Entry, EntryList } from '../parts/entry-list.tsx';
import { Field } from '../parts/fields.tsx';
import { PageHead } from '../parts/page-head.tsx';
import { Empty, Pending } from '../parts/states.tsx';
import { visible } from '../parts/text.ts';
import { addressOf, go, route } from '../state/address.ts';
import { useBlocked } from '../state/session.ts';
import { currentSchemas, readSchemasAgain, schemasError } from './current-schemas.ts';
import { FIRST_TEXT, prefixToFocus, SchemaEditor } from './schema-editor.tsx';
import { SchemaLabels } from './schema-mark.tsx';

const MAX_PREFIX_BYTES = 1_024;
const PREVIEW_CHARACTERS = 240;

export function SchemasView(): JSX.Element {
  const { name } = route.value;
  const error = schemasError.value;
  return (
    <main class="page admin">
      {name === undefined || whyNoPrefix(name) !== null ? (
        <SchemaList />
      ) : currentSchemas.value !== null ? (
        <SchemaEditor key={name} prefix={name} />
      ) : (
        <Pending what="the schema" error={error} onRetry={() => void readSchemasAgain()} />
      )}
    </main>
  );
}

function SchemaList(): JSX.Element {
  const [isNew, setNew] = useState(false);
  const blocked = useBlocked('admin');
  return (
    <>
      <PageHead
        title="Schemas"
        text="A JSON Schema checks each value that is written under its prefix. The longest prefix applies."
      />
      <EntryList
        noun="schema"
        entries={{ value: currentSchemas.value, error: schemasError.value, again: () => void readSchemasAgain() }}
        idOf={({ prefix }) => prefix}
        textOf={({ prefix }) => prefix}
        empty={
          <Empty icon="check" title="No schemas yet">
            <p>Give a prefix a schema, and Cairn refuses every value under it that does not fit.</p>
          </Empty>
        }
        blocked={blocked}
        onNew={() => setNew(true)}
        code={() => [
          ['List the schemas', listSchemasSnippets()],
          ['Set one', setSchemaSnippets('PREFIX', FIRST_TEXT, 'enforce')],
        ]}
        render={({ prefix, mode, schemaVersion, warning, text }) => (
          <Entry
            name={visible(prefix)}
            address={addressOf({ view: 'schemas', name: prefix })}
            label={<SchemaLabels mode={mode} schemaVersion={schemaVersion} warning={warning} />}
            detail={compact(text).slice(0, PREVIEW_CHARACTERS)}
          >
            <a
              class="button quiet"
              href={addressOf({ view: 'data', prefix })}
              aria-label={`Keys of ${visible(prefix)}`}
            >
              Keys
            </a>
          </Entry>
        )}
      />
      {isNew && <NewSchemaDialog onClose={() => setNew(false)} />}
    </>
  );
}

/** Asks for the prefix only. The schema is written in the editor. */
function NewSchemaDialog({ onClose }: { readonly onClose: () => void }): JSX.Element {
  const [prefix, setPrefix] = useState('');
  return (
    <Confirm
      title="New schema"
      action="Write the schema"
      blocked={whyNoPrefix(prefix)}
      onClose={onClose}
      onConfirm={async () => {
        prefixToFocus.value = prefix;
        go({ view: 'schemas', name: prefix });
      }}
    >
      <Field
        label="Prefix"
        value={prefix}
        onInput={setPrefix}
        placeholder="user:"
        isFirst
        hint="If the prefix already has a schema, that schema opens for editing. Nothing is overwritten."
      />
    </Confirm>
  );
}

function whyNoPrefix(prefix: string): string | null {
  if (prefix === '') return 'Type a prefix first. A schema cannot apply to all keys';
  if (prefix === '.' || prefix === '..') return 'This prefix cannot be used in a URL';
  return new Blob([prefix]).size > MAX_PREFIX_BYTES ? `A prefix has at most ${MAX_PREFIX_BYTES} bytes` : null;
}
