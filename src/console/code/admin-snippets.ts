// Code for users, roles, tokens, schemas, indexes and backups. No function here takes a secret: the
// code reads it from a variable or a file.
import type { FeedStartJson } from '../../base/feed-json.ts';
import type { Role } from '../../base/roles.ts';
import type { IndexDefinitionJson } from '../../base/query-json.ts';
import { shellWord } from '../../encoding/text/shell-word.ts';
import type {
  AccessKind,
  BackupPlan,
  FeedDefinition,
  RightQuestion,
  SchemaMode,
  TokenRequest,
} from '../../client/management/bodies.ts';
import * as calls from '../../client/management/calls.ts';
import { createFeedCall } from '../api/feeds.ts';
import { compact } from '../json/text.ts';
import { curl as curlCall, hasUser, type Snippets } from './snippets.ts';

/** Options without a value are left out. */
type Options = Readonly<Record<string, string | boolean | undefined>>;

interface Call extends calls.Call {
  /** Further members of the body, each with the environment variable that has its value. */
  readonly secrets?: Readonly<Record<string, string>>;
}

const NOUNS = { users: 'user', roles: 'role', tokens: 'token' } as const;

export function listSnippets(kind: AccessKind): Snippets {
  return snippets(calls.listAccess(kind), manage(`${NOUNS[kind]} list`));
}

export function removeSnippets(kind: AccessKind, name: string): Snippets {
  const words = `${NOUNS[kind]} ${kind === 'tokens' ? 'revoke' : 'delete'}`;
  return snippets(calls.deleteAccess(kind, name), manage(words, [name]));
}

export function userSnippets(name: string, roles: readonly string[], hasPassword: boolean): Snippets {
  const secrets = hasPassword ? { password: 'NEW_PASSWORD' } : {};
  return snippets(
    { ...calls.setUser(name, { roles }), secrets },
    manage('user set', [name], { roles: roles.join(), 'password-file': hasPassword && 'password.txt' }),
  );
}

export function passwordSnippets(name: string, isOwn: boolean): Snippets {
  const secrets = { password: 'NEW_PASSWORD', ...(isOwn && { currentPassword: 'CURRENT_PASSWORD' }) };
  return snippets({ ...calls.setUser(name, {}), secrets }, manage('user password', isOwn ? [] : [name]));
}

export function roleSnippets({ name, ...role }: Role): Snippets {
  return snippets(
    calls.setRole(name, role),
    manage('role set', [name], { allow: JSON.stringify(role.allow), 'rate-limit': role.rateLimit }),
  );
}

export function tokenSnippets(wanted: TokenRequest): Snippets {
  return snippets(
    calls.createToken(wanted),
    manage('token create', [], { user: wanted.user, note: wanted.note || undefined, ttl: `${wanted.ttl}s` }),
  );
}

export function questionSnippets(question: RightQuestion): Snippets {
  const { user, right, key, prefix } = question;
  const command = manage('auth can-i', key === undefined ? [right] : [right, key], { prefix, as: user });
  return snippets(calls.checkRight(question), command);
}

export function authenticationSnippets(enabled: boolean): Snippets {
  const command = manage(enabled ? 'auth enable' : 'auth disable');
  return snippets(calls.setAuthentication(enabled), command);
}

export function replaceKeysSnippets(): Snippets {
  return snippets(calls.replaceSigningKeys, manage('auth replace-keys'));
}

export function initCommand(): string {
  return manage('init', [], { user: 'admin', 'data-dir': 'DATA_DIR' });
}

export function listSchemasSnippets(): Snippets {
  return snippets(calls.listSchemas, schemaCommand('get', []));
}

export function getSchemaSnippets(prefix: string): Snippets {
  return snippets(calls.getSchema(prefix), schemaCommand('get', [prefix]));
}

export function setSchemaSnippets(prefix: string, text: string, mode: SchemaMode): Snippets {
  const body = compact(text);
  return snippets(
    calls.setSchema(prefix, body, mode),
    withInput(body, schemaCommand('set', [prefix], { warn: mode === 'warn' })),
  );
}

export function checkSchemaSnippets(prefix: string, text: string): Snippets {
  const body = compact(text);
  return snippets(calls.checkSchema(prefix, body), withInput(body, schemaCommand('check', [prefix, '-'])));
}

export function deleteSchemaSnippets(prefix: string): Snippets {
  return snippets(calls.deleteSchema(prefix), schemaCommand('del', [prefix]));
}

export function typesCommand(prefix: string): string {
  return schemaCommand('types', [prefix]);
}

export function listIndexesSnippets(): Snippets {
  return snippets(calls.listIndexes, overHttp('index list', []));
}

export function createIndexSnippets(name: string, { prefix, fields }: IndexDefinitionJson): Snippets {
  return snippets(calls.createIndex(name, { prefix, fields }), overHttp('index create', [name, prefix, ...fields]));
}

export function deleteIndexSnippets(name: string): Snippets {
  return snippets(calls.deleteIndex(name), overHttp('index del', [name]));
}

export function backupStatusSnippets(): Snippets {
  return snippets(calls.getBackup, manage('backup status'));
}

export function startBackupSnippets(plan: Omit<BackupPlan, 'secretAccessKey'>): Snippets {
  const { keep, baseEvery, key, region, addressing, sse, sseKmsKeyId, accessKeyId } = plan;
  const [address, endpoint] = [withoutLogin(plan.address), plan.endpoint && withoutLogin(plan.endpoint)];
  const store = { endpoint, region, addressing, sse, sseKmsKeyId, accessKeyId };
  const call = calls.startBackup({ address, keep, baseEvery, key, ...store });
  const hasKey = accessKeyId !== undefined;
  return snippets(
    { ...call, secrets: hasKey ? { secretAccessKey: 'AWS_SECRET_ACCESS_KEY' } : {} },
    manage('backup start', [address], {
      keep,
      'base-every': baseEvery,
      key,
      's3-endpoint': endpoint,
      's3-region': region,
      's3-addressing': addressing,
      's3-sse': sse,
      's3-sse-kms-key-id': sseKmsKeyId,
      'access-key-id': accessKeyId,
      'secret-key-file': hasKey && 'secret-key.txt',
    }),
  );
}

export function stopBackupSnippets(): Snippets {
  return snippets(calls.stopBackup, manage('backup stop'));
}

/** A call about nodes, partitions or plugins. `words` is '' if the `cairn` command has no such action. */
export function managementSnippets(call: Call, words: string, operands: readonly string[]): Snippets {
  return snippets(call, words && manage(words, operands));
}

/** A command that reads the files of a backup itself. */
export function backupFilesCommand(words: string, address: string, endpoint?: string, options: Options = {}): string {
  return command(words, [withoutLogin(address)], { ...options, 's3-endpoint': endpoint && withoutLogin(endpoint) });
}

/** People paste URLs with `key:secret@` in them. */
function withoutLogin(url: string): string {
  return url.replace(/^(s3|https?):\/\/[^@]*:[^@]*@/i, '$1://');
}

function snippets(call: Call, cli: string): Snippets {
  return { curl: curl(call), typescript: typescript(call), cli };
}

function curl({ method, path, body, secrets = {} }: Call): string {
  const call = curlCall(method, path);
  if (body === undefined) return call;
  const hidden = Object.entries(secrets).map(([member, variable]) => `${member}: env.${variable}`);
  if (hidden.length === 0) return `${call} \\\n  -d ${shellWord(body)}`;
  return `jq -n ${shellWord(`${body} + {${hidden.join(', ')}}`)} \\\n  | ${call} -d @-`;
}

function typescript({ method, path, body, secrets = {} }: Call): string {
  const hidden = Object.entries(secrets).map(([member, variable]) => `${member}: process.env.${variable}`);
  const headers = [
    ...(hasUser() ? ['Authorization: `Bearer ${process.env.CAIRN_TOKEN}`'] : []),
    ...(body === undefined ? [] : [`'Content-Type': 'application/json'`]),
  ];
  const lines = [`  method: '${method}',`];
  if (headers.length > 0) lines.push(`  headers: { ${headers.join(', ')} },`);
  if (body !== undefined) lines.push(`  body: ${bodyExpression(body, hidden)},`);
  return `await fetch(${JSON.stringify(location.origin + path)}, {\n${lines.join('\n')}\n});`;
}

function bodyExpression(body: string, hidden: readonly string[]): string {
  // JavaScript would write some numbers with other digits.
  if (JSON.stringify(JSON.parse(body)) !== body) return JSON.stringify(body);
  if (hidden.length === 0) return `JSON.stringify(${body})`;
  return `JSON.stringify({ ${[body.slice(1, -1), ...hidden].filter((part) => part !== '').join(', ')} })`;
}

/**
 * With `http://` in front, a command would send a token to another machine unencrypted without
 * objecting.
 */
function portAddress(): string {
  return location.protocol === 'https:' ? location.origin : location.host;
}

function manage(words: string, operands: readonly string[] = [], options: Options = {}): string {
  return command(words, operands, { ...options, management: portAddress() });
}

function withInput(text: string, cli: string): string {
  return `printf %s ${shellWord(text)} \\\n  | ${cli}`;
}

function schemaCommand(word: string, operands: readonly string[], options: Options = {}): string {
  return overHttp(`schema ${word}`, operands, options);
}

/**
 * The management port serves the calls about schemas and indexes too, and it is the only port that
 * the page knows.
 */
function overHttp(words: string, operands: readonly string[], options: Options = {}): string {
  return command(words, operands, { ...options, http: portAddress() });
}

function command(words: string, operands: readonly string[], options: Options): string {
  const flags = Object.entries(options).flatMap(([name, value]) =>
    value === undefined || value === false ? [] : value === true ? `--${name}` : `--${name} ${shellWord(value)}`,
  );
  const quoted = operands.map(shellWord);
  const looksLikeOption = operands.some((operand) => /^-./s.test(operand));
  return ['cairn', words, ...(looksLikeOption ? [...flags, '--', ...quoted] : [...quoted, ...flags])].join(' ');
}

export function listFeedsSnippets(): Snippets {
  return snippets(calls.listFeeds, manage('feed list'));
}

/** The sink must have no secret (`hasSecret` in feeds/feed-form.ts). */
export function createFeedSnippets(name: string, definition: FeedDefinition): Snippets {
  const { prefix, filter, sink, prev, keysOnly } = definition;
  const command = manage('feed create', [name], {
    prefix,
    filter,
    to: sink.type === 'files' ? sink.address : sink.url,
    ...(sink.type === 'nats' && { subject: sink.subject }),
    ...(sink.type === 'files' && { 's3-endpoint': sink.endpoint, 's3-region': sink.region }),
    ...(sink.type === 'files' && { 's3-sse': sink.sse, 's3-sse-kms-key-id': sink.sseKmsKeyId }),
    ...startOptions(definition),
    prev,
    'keys-only': keysOnly,
  });
  return snippets(createFeedCall(name, definition), command);
}

export function pauseFeedSnippets(name: string): Snippets {
  return snippets(calls.pauseFeed(name), manage('feed pause', [name]));
}

export function resumeFeedSnippets(name: string, start: FeedStartJson = {}): Snippets {
  return snippets(calls.resumeFeed(name, start), manage('feed resume', [name], startOptions(start)));
}

export function skipBatchSnippets(name: string, batch: string): Snippets {
  return snippets(calls.skipBatch(name, batch), manage('feed skip', [name], { batch }));
}

export function deleteFeedSnippets(name: string): Snippets {
  return snippets(calls.deleteFeed(name), manage('feed delete', [name]));
}

function startOptions({ since, initial }: FeedStartJson): Record<string, string | boolean | undefined> {
  return { since: since?.toString(), initial };
}
