import { randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import type { PastSettings } from '../../../streams/backup/restore/past-settings.js';
import type { MirrorStatusJson } from '../../../base/mirror-json.js';
import { MirrorError } from '../../../client/errors.js';
import { JsonText } from '../../../encoding/json/json-text.js';
import { callHttp, type HttpCall } from '../../connect/call-http.js';
import { callManagement, type ManagementCall } from '../../connect/call-management.js';
import type { ConnectionOptions } from '../../connect/connection-options.js';
import { NotFoundError, UsageError } from '../../exit-code.js';
import { tlsOptionsOf } from '../../connect/fetch-node.js';

export interface SettingsOptions extends ConnectionOptions {
  readonly http: string;
  readonly management: string;
}

interface Named {
  readonly name: string;
}

const SCHEMAS = '/api/v1/schemas';
const AUTH = '/api/v1/auth';

/**
 * Rejects if the HTTP port that sets schemas does not answer: better before the restore than after
 * it.
 */
export async function checkSchemaPort(options: SettingsOptions): Promise<void> {
  await callHttp(
    httpCall(options),
    SCHEMAS,
    {},
    '; --http names the HTTP port of a node, --no-schemas leaves them out',
  );
}

/**
 * Rejects if the HTTP port refuses changes of schemas and indexes, as a mirror does. To find out, it
 * removes a schema that does not exist, which changes nothing.
 */
export async function checkSchemaChange(options: SettingsOptions): Promise<void> {
  await callHttp(httpCall(options), pathOf(`restore-check-${randomUUID()}`), { method: 'DELETE' });
}

/** Rejects if the management port belongs to a mirror. `what` names the settings to restore. */
export async function checkIsSource(options: SettingsOptions, what: string): Promise<void> {
  try {
    const { role } = await callManagement<MirrorStatusJson>(callOf(options), 'GET', '/api/v1/mirror');
    if (role !== 'source')
      throw new MirrorError(
        'read_only',
        `this cluster is a mirror, so ${what} must be restored at its source`,
        'refused',
      );
  } catch (error) {
    // A release without this route has no mirrors.
    if (!(error instanceof NotFoundError)) throw error;
  }
}

/**
 * Lets today's schemas that were not the same then accept every value, as they could refuse values
 * of the past. They are still there if the restore is interrupted.
 */
export async function relaxOtherSchemas(
  { schemas }: PastSettings,
  options: SettingsOptions,
  say: (text: string) => void,
): Promise<void> {
  for (const { prefix, mode, schema } of await schemasOfToday(options)) {
    const then = schemas.find((each) => each.prefix === prefix);
    const isSame = then?.mode === mode && isDeepStrictEqual(JSON.parse(then.schema), schema);
    if (isSame || mode === 'warn') continue;
    await setSchema({ prefix, mode: 'warn', schema: await schemaText(prefix, options) }, options);
    say(`until the restore is done, the schema of ${JSON.stringify(prefix)} only warns and refuses nothing`);
  }
}

export async function setSchemas({ schemas }: PastSettings, options: SettingsOptions): Promise<void> {
  for (const schema of schemas) await setSchema(schema, options);
}

/** Removes the schemas that did not exist then, and tells the user which ones. */
export async function removeLaterSchemas(
  { schemas }: PastSettings,
  options: SettingsOptions,
  say: (text: string) => void,
): Promise<void> {
  for (const { prefix } of await schemasOfToday(options)) {
    if (schemas.some((then) => then.prefix === prefix)) continue;
    await callHttp(httpCall(options), pathOf(prefix), { method: 'DELETE' });
    say(`removed the schema of ${JSON.stringify(prefix)}, which did not exist then`);
  }
}

interface SchemaOfToday {
  readonly prefix: string;
  readonly mode: string;
  readonly schema: unknown;
}

export async function schemasOfToday(options: SettingsOptions): Promise<readonly SchemaOfToday[]> {
  const answer = await callHttp(httpCall(options), SCHEMAS, {});
  return ((await answer.json()) as { readonly items: readonly SchemaOfToday[] }).items;
}

/** As it was set: numbers may have more digits than JavaScript keeps. */
export async function schemaText(prefix: string, options: SettingsOptions): Promise<string> {
  const answer = await callHttp(httpCall(options), pathOf(prefix), {});
  const text = new JsonText(new Uint8Array(await answer.arrayBuffer()));
  const name = text.children(0).find((member) => text.string(member) === 'schema')!;
  return text.bytes.toString('utf8', text.start(name + 1), text.end(name + 1));
}

export async function setSchema(
  { prefix, mode, schema }: PastSettings['schemas'][number],
  options: SettingsOptions,
): Promise<void> {
  const headers = { 'Content-Type': 'application/json' };
  await callHttp(httpCall(options), `${pathOf(prefix)}?mode=${mode}`, { method: 'PUT', headers, body: schema });
}

function pathOf(prefix: string): string {
  return `${SCHEMAS}/${encodeURIComponent(prefix)}`;
}

/** Rejects if users can't be made: better before the restore than after it. */
export async function checkUsersPort({ users, roles }: PastSettings, options: SettingsOptions): Promise<void> {
  const call = callOf(options);
  const { items } = await callManagement<{ readonly items: readonly Named[] }>(call, 'GET', `${AUTH}/users`);
  if (items.length === 0) {
    throw new UsageError(
      '--with-users: expected a cluster with an administrator, found none; `cairn init` makes the first one',
    );
  }
  const absent = [...(await missing(call, 'users', users)), ...(await missing(call, 'roles', roles))];
  if (absent.length > 0) await checkIsSource(options, 'users and roles');
}

async function missing<T extends Named>(call: ManagementCall, kind: string, wanted: readonly T[]): Promise<T[]> {
  const { items } = await callManagement<{ readonly items: readonly Named[] }>(call, 'GET', `${AUTH}/${kind}`);
  return wanted.filter(({ name }) => !items.some((each) => each.name === name));
}

/** Makes the users and roles that are missing, with their passwords; others stay as they are. */
export async function setUsers({ users, roles }: PastSettings, options: SettingsOptions): Promise<void> {
  const call = callOf(options);
  for (const { name, ...role } of await missing(call, 'roles', roles)) {
    await callManagement(call, 'PUT', `${AUTH}/roles/${encodeURIComponent(name)}`, role);
  }
  for (const { name, password, roles: own } of await missing(call, 'users', users)) {
    const wanted = { roles: own, ...(password !== '' && { password: { hash: password } }) };
    await callManagement(call, 'PUT', `${AUTH}/users/${encodeURIComponent(name)}`, wanted);
  }
}

/** Whether clients need a token. A backup does not say that, so a restore leaves it as it is. */
export async function isAuthenticationOn(options: SettingsOptions): Promise<boolean> {
  return (await callManagement<{ readonly enabled: boolean }>(callOf(options), 'GET', AUTH)).enabled;
}

/** Puts back the settings that the backup has as whole documents. */
export async function setOtherSettings({ others }: PastSettings, options: SettingsOptions): Promise<void> {
  for (const [name, document] of Object.entries(others)) {
    await callManagement(callOf(options), 'PUT', `/api/v1/settings/${encodeURIComponent(name)}`, { document });
  }
}

function callOf({ management, timeoutMs, token, ...tls }: SettingsOptions): ManagementCall {
  return { management, timeoutMs, ...tlsOptionsOf(tls), ...(token !== undefined && { token }) };
}

function httpCall({ http, timeoutMs, token, ...tls }: SettingsOptions): HttpCall {
  const call = { address: http, port: 'an HTTP port', timeoutMs };
  return { ...call, ...tlsOptionsOf(tls), ...(token !== undefined && { token }) };
}
