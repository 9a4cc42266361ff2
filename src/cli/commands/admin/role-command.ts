import { InvalidArgumentError, type Command } from 'commander';
import {
  CLUSTER_RIGHTS,
  KEY_RIGHTS,
  type ClusterRight,
  type KeyRight,
  type Role,
  type Rule,
} from '../../../base/roles.ts';
import * as calls from '../../../client/management/calls.ts';
import { addManagementOptions, callManagement, type ManagementOptions } from '../../connect/call-management.ts';
import { UsageError } from '../../exit-code.ts';
import { checkJsonArgument, readJson } from '../../input/input.ts';
import { repeated } from '../../input/repeated-flags.ts';
import { write, writeRows, type Terminal } from '../../terminal/output.ts';
import { changeAccess, deleteNamed } from './access-call.ts';

type SetOptions = ManagementOptions & {
  readonly allow?: string;
  readonly read?: readonly string[];
  readonly write?: readonly string[];
  readonly readKey?: readonly string[];
  readonly writeKey?: readonly string[];
  readonly cluster?: readonly ClusterRight[];
  readonly rateLimit?: string;
};

export function defineRole(role: Command, terminal: Terminal): void {
  role.addHelpText(
    'after',
    `
A role allows its users to read or write keys, or to do something with the cluster: ${CLUSTER_RIGHTS.join(', ')}.
"read" includes watching. No role forbids anything.

Examples:
  cairn role set clerk --read orders/ --write orders/ --read-key config
  cairn role set monitor --cluster metrics
  cairn role set importer --write orders/ --rate-limit 20000/s
  cairn role get clerk > clerk.json
  cairn role set clerk clerk.json              replaces all that the role allows
  cairn role set clerk --allow '[{"prefix":"orders/","rights":["read","write"]}]'
  cairn user set ann --roles clerk`,
  );
  const add = (name: string, description: string): Command =>
    addManagementOptions(role.command(name).description(description));
  add('list', 'show all roles and what they allow').action(list.bind(null, terminal));
  add('get <name>', 'print what a role allows, as JSON').action(get.bind(null, terminal));
  add('set <name> [file]', 'create or replace a role; - is standard input')
    .option('--allow <json>', 'the rules of the role, as JSON')
    .option('--read <prefix>', 'read and watch keys with this prefix; may be repeated', prefix)
    .option('--write <prefix>', 'write keys with this prefix; may be repeated', prefix)
    .option('--read-key <key>', 'read and watch one key; may be repeated', repeated(String))
    .option('--write-key <key>', 'write one key; may be repeated', repeated(String))
    .option(
      '--cluster <rights>',
      'rights on the cluster as a whole, rather than on keys; any of these, separated by commas: ' +
        `${CLUSTER_RIGHTS.join(', ')}`,
      clusterRights,
    )
    .option(
      '--rate-limit <requests>',
      "maximum request rate of each user on each node, such as 5000/s or 300/m (default: the node's own limit)",
    )
    .action(set.bind(null, terminal));
  add('delete <name>', 'delete a role that no user has').action((name: string, options: ManagementOptions) =>
    deleteNamed(terminal, 'roles', name, options),
  );
}

/** Rejects an empty prefix, so that an unset shell variable does not allow all keys. */
function prefix(text: string, before: readonly string[] = []): string[] {
  if (text !== '') return [...before, text];
  const all = `--allow '[{"prefix":"","rights":["read"]}]'`;
  throw new InvalidArgumentError(`the prefix is empty; to allow all keys, pass ${all}`);
}

function clusterRights(text: string, before: readonly ClusterRight[] = []): ClusterRight[] {
  const rights = text.split(',').map((right) => {
    const known = CLUSTER_RIGHTS.find((each) => each === right.trim());
    if (known !== undefined) return known;
    throw new InvalidArgumentError(`expected ${CLUSTER_RIGHTS.join(', ')}; found "${right}"`);
  });
  return [...new Set([...before, ...rights])];
}

async function list(terminal: Terminal, options: ManagementOptions): Promise<void> {
  const answer = await callManagement(options, calls.listAccess('roles'));
  await show(terminal, options, answer, answer.items);
}

/** One row for each rule. */
async function show(
  terminal: Terminal,
  { output }: ManagementOptions,
  answer: unknown,
  roles: readonly Role[],
): Promise<void> {
  const rows = roles.flatMap(({ name, allow, rateLimit }) => [
    ...(allow.length === 0 ? [[name, 'nothing', '']] : allow.map((rule) => [name, ...ruleCells(rule)])),
    ...(rateLimit === undefined ? [] : [[name, `send ${rateLimit}`, 'each node']]),
  ]);
  await writeRows(terminal, output, answer, ['ROLE', 'MAY', 'ON'], rows);
}

function ruleCells(rule: Rule): string[] {
  if ('cluster' in rule) return [rule.cluster.join(','), 'the cluster'];
  if ('start' in rule) return [rule.rights.join(','), `range [${rule.start}, ${rule.end})`];
  const scope = 'key' in rule ? `key ${rule.key}` : rule.prefix === '' ? 'all keys' : `prefix ${rule.prefix}`;
  return [rule.rights.join(','), scope];
}

/** Prints the role without its name, so that the output can be edited and set again. */
async function get(terminal: Terminal, name: string, options: ManagementOptions): Promise<void> {
  const { name: _, ...role } = await callManagement(options, calls.getAccess('roles', name));
  await write(terminal, `${JSON.stringify(role, null, options.output === 'table' ? 2 : 0)}\n`);
}

async function set(terminal: Terminal, name: string, file: string | undefined, options: SetOptions): Promise<void> {
  const { allow, rateLimit } = options;
  const rules = rulesOf(options);
  const given = [file, allow, rules.length === 0 ? undefined : rules].filter((each) => each !== undefined);
  if (given.length !== 1) {
    const expected = 'a file, --allow, or options such as --read and --cluster';
    throw new UsageError(
      `pass exactly one source for the role's rules (${given.length === 0 ? 'none' : 'several'} given): ${expected}`,
    );
  }
  let body: unknown = { allow: rules };
  if (rules.length === 0) {
    const text = file === undefined ? Buffer.from(allow!) : await readJson(file, terminal);
    if (file === undefined) checkJsonArgument(text, '--allow');
    const value = JSON.parse(text.toString('utf8')) as unknown;
    // The node checks the rest.
    body = Array.isArray(value) ? { allow: value as unknown[] } : value;
  }
  if (rateLimit !== undefined) body = { ...(body as object), rateLimit };
  const role = await changeAccess(terminal, options, calls.setRole(name, body));
  await show(terminal, options, role, [role]);
}

/** One rule for each prefix and key. */
function rulesOf(options: SetOptions): readonly Rule[] {
  const ofKind = (given: Readonly<Record<KeyRight, readonly string[]>>): [string, KeyRight[]][] =>
    [...new Set([...given.read, ...given.write])].map((name) => [
      name,
      KEY_RIGHTS.filter((right) => given[right].includes(name)),
    ]);
  const { read = [], write: written = [], readKey = [], writeKey = [], cluster = [] } = options;
  return [
    ...ofKind({ read, write: written }).map(([name, rights]) => ({ prefix: name, rights })),
    ...ofKind({ read: readKey, write: writeKey }).map(([key, rights]) => ({ key, rights })),
    ...(cluster.length === 0 ? [] : [{ cluster }]),
  ];
}
