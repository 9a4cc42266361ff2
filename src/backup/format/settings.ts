import type { AuthConfig } from '../../access/auth-config.js';
import type { SchemaSet } from '../../schemas/schema-set.js';

/** What a backup has beside the keys. Tokens and signing keys are never in it. */
export function settingsOf(schemas: SchemaSet | null, access: AuthConfig | null): string {
  return JSON.stringify({
    schemas: (schemas?.schemas ?? []).map(({ prefix, mode, schema }) => ({ prefix, mode, schema })),
    users: (access?.users ?? []).map(({ name, password, roles }) => ({ name, password, roles })),
    roles: access?.roles ?? [],
  });
}
