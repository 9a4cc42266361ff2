import type { JSX } from 'preact';
import type { PrefixSchema } from '../api/schemas.ts';
import { visible } from '../parts/text.ts';
import { addressOf } from '../state/address.ts';
import { schemaForKey } from './current-schemas.ts';

/** The tree shows this mark beside a key or a group that a schema checks. */
export function SchemaMark({ name }: { readonly name: string }): JSX.Element | null {
  const schema = schemaForKey(name);
  if (schema === undefined) return null;
  return (
    <span class={`schema-mark ${schema.mode}`} role="img" aria-label={sentenceOf(schema)} title={sentenceOf(schema)}>
      {'{}'}
    </span>
  );
}

/** Leads from an open key or group to its schema. */
export function SchemaLink({ name }: { readonly name: string }): JSX.Element | null {
  const schema = schemaForKey(name);
  if (schema === undefined) return null;
  return (
    <a
      class={`schema-link label ${schema.mode === 'warn' ? 'warning' : 'moving'}`}
      href={addressOf({ view: 'schemas', name: schema.prefix })}
      title={sentenceOf(schema)}
    >
      schema
    </a>
  );
}

export function SchemaLabels({
  mode,
  schemaVersion,
  warning,
}: Pick<PrefixSchema, 'mode' | 'schemaVersion' | 'warning'>): JSX.Element {
  return (
    <>
      <span class={`label ${mode === 'warn' ? 'warning' : 'good'}`}>{mode}</span>
      {schemaVersion !== undefined && <span class="label">schema version {schemaVersion}</span>}
      {warning !== undefined && <span class="label warning">check its patterns</span>}
    </>
  );
}

function sentenceOf({ prefix, mode }: PrefixSchema): string {
  return `The schema of ${visible(prefix)} ${mode === 'warn' ? 'only warns' : 'is enforced'}`;
}
