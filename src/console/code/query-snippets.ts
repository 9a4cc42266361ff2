// Code for the query or aggregate of a form that has no `formProblemOf`.
import { shellWord } from '../../encoding/text/shell-word.ts';
import { fromRelaxedJson } from '../../encoding/text/relaxed-json.ts';
import { QUERY_PATHS } from '../api/queries.ts';
import { survivesDoubles } from '../json/order.ts';
import { compact, members } from '../json/text.ts';
import { parsePathList, pointerOf } from '../query/paths.ts';
import {
  computationsOf,
  DEFAULT_TIMEOUT_SECONDS,
  requestOf,
  sortOf,
  type Computation,
  type QueryForm,
} from '../query/query-form.ts';
import type { Action } from './code-button.tsx';
import { cli, curl, literal, typescript } from './snippets.ts';

export function queryActions(form: QueryForm): Action[] {
  const options = clientOptions(form);
  const post = (body: string): string => `${curl('POST', QUERY_PATHS[form.mode])} \\\n  -d ${shellWord(body)}`;
  const explain = {
    curl: post(requestOf(form, { explain: true })),
    typescript: typescript(`console.log(await cairn.explain(${options}));`),
    cli: command(form, ['--explain']),
  };
  const run =
    form.mode === 'find'
      ? {
          curl: `# The answer has a cursor while more keys match. Send it along for the next page.\n${post(requestOf(form))}`,
          typescript: typescript(
            `for await (const { key, value } of cairn.query(${options})) console.log(key, value);`,
          ),
        }
      : {
          curl: post(requestOf(form)),
          typescript: typescript(`const { groups } = await cairn.aggregate(${options});\nconsole.log(groups);`),
        };
  return [
    [form.mode === 'find' ? 'Run the query' : 'Run the aggregate', { ...run, cli: command(form, []) }],
    ['Show its plan', explain],
  ];
}

/** The client's options have the names of the request's members. */
function clientOptions(form: QueryForm): string {
  const lines = [...members(requestOf(form))].map(([name, json]) => {
    // JavaScript would round such a number. And in its literals `__proto__` is no member.
    const needsText =
      name === 'filter' && (!survivesDoubles(json) || JSON.stringify(JSON.parse(json)).includes('"__proto__":'));
    return `  ${name}: ${needsText ? `Buffer.from(${literal(json)})` : json},\n`;
  });
  return `{\n${lines.join('')}}`;
}

function command(form: QueryForm, more: readonly string[]): string {
  const { mode, prefix, index, timeout, at } = form;
  const filter = compact(fromRelaxedJson(form.filter).json);
  const flags = [
    ...(mode === 'find' ? findFlags(form) : aggregateFlags(form, filter)),
    ...(index === undefined ? [] : [index === false ? '--no-index' : flag('index', index)]),
    ...(timeout === DEFAULT_TIMEOUT_SECONDS ? [] : [`--timeout ${timeout}s`]),
    ...(at === undefined ? [] : [`--at ${at}`]),
    ...more,
  ];
  const word = mode === 'find' ? 'query' : 'aggregate';
  const operands = [prefix, ...(mode === 'find' && filter !== '' ? [filter] : [])].map(shellWord);
  // A prefix like `-a` must not become an option.
  if (prefix.startsWith('-')) return [cli([word, ...flags].join(' ')), '--', ...operands].join(' ');
  return cli([word, ...operands, ...flags].join(' '));
}

function findFlags(form: QueryForm): string[] {
  return [
    ...parsePathList(form.fields).map((path) => flag('fields', fieldArgument(path))),
    ...sortOf(form).map((path) => flag('sort', path)),
  ];
}

/** The command splits `--fields` at commas, except in a JSON pointer. */
function fieldArgument(path: string): string {
  return path.includes(',') && !path.startsWith('/') ? pointerOf(path.split('.')) : path;
}

function aggregateFlags(form: QueryForm, filter: string): string[] {
  const computations = computationsOf(form);
  return [
    ...(filter === '' ? [] : [flag('filter', filter)]),
    ...form.groupBy.map(({ path, by, size }) =>
      flag('group-by', by === 'value' ? path : `${path}:${by}=${size.trim()}`),
    ),
    ...[...computations.values()].map((each) => flag(each.operator, computationArgument(each))),
    ...sortOf(form).map((column) => flag('sort', columnArgument(column, computations))),
    ...(form.limit.trim() === '' ? [] : [flag('limit', form.limit.trim())]),
  ];
}

function computationArgument({ operator, path, q }: Computation): string {
  return operator === 'quantile' ? `${path}:${Number(q)}` : path;
}

/** The command names a result after its flag and argument, so the name of a quantile differs from the console's. */
function columnArgument(column: string, computations: ReadonlyMap<string, Computation>): string {
  const sign = column.startsWith('-') ? '-' : '';
  const computation = computations.get(column.slice(sign.length));
  return computation === undefined ? column : `${sign}${computation.operator}(${computationArgument(computation)})`;
}

function flag(name: string, value: string): string {
  return `--${name}${value.startsWith('-') ? '=' : ' '}${shellWord(value)}`;
}
