import { randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { errorOrThrow } from '../../../base/errors.ts';
import { parseJsonText } from '../../../base/parse-json.ts';
import type { SchemaEntry } from '../../../client/management/bodies.ts';
import * as calls from '../../../client/management/calls.ts';
import { fieldPath, type IndexDefinition } from '../../../database/commands/index-rows.ts';
import { parseIndexDefinition, withDefinition } from '../../../database/index-catalog/index-definitions.ts';
import { literalSpelling } from '../../../encoding/json/filter/path.ts';
import { spellingRemedyOf } from '../../../encoding/text/path-spelling.ts';
import { foreignSyntaxOfSchema } from '../../../encoding/json/schema/foreign-syntax.ts';
import type { PastIndex, PastSettings } from '../../../streams/backup/restore/past-settings.ts';
import { ConflictError, MirrorError } from '../../../client/errors.ts';
import {
  callHttpPort,
  callManagement,
  fetchAnswer,
  httpPort,
  type HttpPort,
  type ManagementPort,
} from '../../connect/call-management.ts';
import type { ConnectionOptions } from '../../connect/connection-options.ts';
import { messageOf, UsageError } from '../../exit-code.ts';
import { membersOf } from '../transfer/import/json-members.ts';

export interface SettingsOptions extends ConnectionOptions {
  readonly http: string;
  readonly management: string;
  /** The ports that the user left at their default while giving --endpoints. They could belong to another cluster. */
  readonly unnamed: readonly ('http' | 'management')[];
}

const WITHOUT_INDEXES = 'Nothing was written; --no-indexes restores without the indexes';

/** Rejects before anything is written if the HTTP port, which sets the schemas, does not respond. */
export async function checkSchemaPort(options: SettingsOptions): Promise<void> {
  const hint = '; pass the HTTP port of a node with --http, or skip the schemas with --no-schemas';
  await callHttpPort({ ...options, hint }, calls.listSchemas);
}

/**
 * Rejects if the HTTP port refuses changes of schemas and indexes, as a mirror does. To find out, it
 * removes a schema that does not exist, which changes nothing.
 */
export async function checkSchemaChange(options: SettingsOptions): Promise<void> {
  await callHttpPort(options, calls.deleteSchema(`restore-check-${randomUUID()}`));
}

/** Rejects if the management port belongs to a mirror. `what` names the settings to restore. */
export async function checkIsSource(options: SettingsOptions, what: string): Promise<void> {
  const { role } = await callManagement(options, calls.getMirror);
  if (role === 'source') return;
  throw new MirrorError('read_only', `this cluster is a mirror, so ${what} must be restored at its source`, 'refused');
}

/**
 * Switches each current schema that differs from the backup to the mode `warn`, because it could reject restored
 * values. The schemas are not deleted, so an interrupted restore does not lose them.
 */
export async function relaxOtherSchemas(
  { schemas }: PastSettings,
  options: SettingsOptions,
  say: (text: string) => void,
): Promise<void> {
  for (const { prefix, mode, schema } of await currentSchemas(options)) {
    const then = schemas.find((each) => each.prefix === prefix);
    const isSame = then?.mode === mode && isDeepStrictEqual(parseJsonText(then.schema), schema);
    if (isSame || mode === 'warn') continue;
    await setSchema({ prefix, mode: 'warn', schema: await schemaText(prefix, options) }, options);
    say(`until the restore is done, the schema of ${JSON.stringify(prefix)} only warns and refuses nothing`);
  }
}

/** Each schema is first set without its schema version, because that call also replaces another schema of a higher version. */
export async function setSchemas(
  { schemas }: PastSettings,
  options: SettingsOptions,
  say: (text: string) => void,
): Promise<void> {
  for (const { prefix, mode, schema, schemaVersion } of schemas) {
    await setSchema({ prefix, mode, schema }, options);
    if (schemaVersion === undefined) continue;
    // A cluster that is too old for schema versions still gets the rest of the backup.
    await callHttpPort(options, calls.setSchema(prefix, schema, mode, schemaVersion)).catch((error: unknown) =>
      say(
        `the schema of ${JSON.stringify(prefix)} is restored without its schema version ${schemaVersion}: ${messageOf(error)}`,
      ),
    );
  }
}

/** Removes the schemas that the backup does not have, and reports each removal. */
export async function removeLaterSchemas(
  { schemas }: PastSettings,
  options: SettingsOptions,
  say: (text: string) => void,
): Promise<void> {
  for (const { prefix } of await currentSchemas(options)) {
    if (schemas.some((then) => then.prefix === prefix)) continue;
    await callHttpPort(options, calls.deleteSchema(prefix));
    say(`removed the schema of ${JSON.stringify(prefix)}, which did not exist then`);
  }
}

export async function currentSchemas(options: SettingsOptions): Promise<readonly SchemaEntry[]> {
  return (await callHttpPort(options, calls.listSchemas)).items;
}

/** Returns the exact text of a schema, whose numbers may have more digits than JavaScript keeps. */
export async function schemaText(prefix: string, options: SettingsOptions): Promise<string> {
  const answer = await fetchAnswer(httpPort(options), calls.getSchema(prefix));
  return membersOf(Buffer.from(answer.text)).get('schema')!.toString();
}

export async function setSchema(
  { prefix, mode, schema }: PastSettings['schemas'][number],
  options: SettingsOptions,
): Promise<void> {
  const call = calls.setSchema(prefix, schema, mode);
  await callHttpPort(options, call).catch((error: unknown) => {
    // Only a node that refuses such patterns in a new schema knows the parameter.
    if (foreignSyntaxOfSchema(schema) === null) throw error;
    return callHttpPort(options, { ...call, path: `${call.path}&restored=true` });
  });
}

/** Rejects before anything is written if users can't be created. */
export async function checkUsersPort({ users, roles }: PastSettings, options: SettingsOptions): Promise<void> {
  const { items } = await callManagement(options, calls.listAccess('users'));
  if (items.length === 0) {
    throw new UsageError('--with-users needs a cluster with an administrator; create the first one with `cairn init`');
  }
  const absent = [...(await missing(options, 'users', users)), ...(await missing(options, 'roles', roles))];
  if (absent.length > 0) await checkIsSource(options, 'users and roles');
}

async function missing<T extends { readonly name: string }>(
  options: ManagementPort,
  kind: 'users' | 'roles',
  wanted: readonly T[],
): Promise<T[]> {
  const { items } = await callManagement(options, calls.listAccess(kind));
  return wanted.filter(({ name }) => !items.some((each) => each.name === name));
}

/** Makes the users and roles that are missing, with their passwords; others stay as they are. */
export async function setUsers({ users, roles }: PastSettings, options: SettingsOptions): Promise<void> {
  for (const { name, ...role } of await missing(options, 'roles', roles)) {
    await callManagement(options, calls.setRole(name, role));
  }
  for (const { name, password, roles: own } of await missing(options, 'users', users)) {
    const wanted = { roles: own, ...(password !== '' && { password: { hash: password } }) };
    await callManagement(options, calls.setUser(name, wanted));
  }
}

/**
 * Whether a restore of users has to turn authentication on. A backup does not say whether it was on, so its users count
 * as protection. Rejects if the cluster may be open on purpose: `isNew` is false if it may have clients.
 */
export async function mustEnableAuthentication(options: SettingsOptions, isNew: boolean): Promise<boolean> {
  const { required, epoch } = await callManagement(options, calls.getSession);
  if (required) return false;
  // The first epoch creates the administrator, so nobody can have turned authentication off in it.
  if (isNew && epoch === 1) return true;
  throw new UsageError(
    'authentication is off in this cluster, so anyone could read the keys that the users of the backup protect. ' +
      'Nothing was written; run `cairn auth enable` first, or leave out --with-users',
  );
}

/** Puts back the settings that the backup has as whole documents. */
export async function setOtherSettings({ others }: PastSettings, options: SettingsOptions): Promise<void> {
  for (const [name, document] of Object.entries(others)) {
    await callManagement(options, calls.putSetting(name, document));
  }
}

/** Returns the indexes that the cluster lacks. Rejects before anything is written if one can't be created. */
export async function missingIndexes(past: readonly PastIndex[], port: HttpPort): Promise<PastIndex[]> {
  const { items } = await callHttpPort(port, calls.listIndexes);
  // The nodes validate with the same function, which ignores ids.
  let all: readonly IndexDefinition[] = items.map((index) => ({ ...index, id: 0 }));
  const wanted = past.map((index) => ({ ...index, fields: index.fields.map(validSpelling) }));
  return wanted.filter(({ name, prefix, fields }) => {
    try {
      const next = withDefinition(all, { ...parseIndexDefinition(name, { prefix, fields }), id: 0 });
      all = next ?? all;
      return next !== null;
    } catch (error) {
      const problem = `can't restore the index ${JSON.stringify(name)}: ${errorOrThrow(error).message}. ${WITHOUT_INDEXES}`;
      throw new ConflictError('index_refused', problem, 'refused');
    }
  });
}

/** A stored index may have a spelling that a node refuses in a new index. The JSON pointer names the same member. */
function validSpelling(field: string): string {
  const path = fieldPath(field, '');
  return spellingRemedyOf(path.text) === null ? field : literalSpelling(path) + field.slice(path.text.length);
}

/**
 * A backup has the definitions of indexes, but not their rows. A restore creates the indexes after the keys, because
 * one build costs less than updating them with each write. A restore deletes no index: an index changes no result, and
 * a program may request it by name.
 * The nodes build the indexes in the background.
 */
export async function createIndexes(indexes: readonly PastIndex[], port: HttpPort): Promise<void> {
  for (const { name, ...definition } of indexes) await callHttpPort(port, calls.createIndex(name, definition));
}
