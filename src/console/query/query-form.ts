// A query has three forms: the fields that the user fills in, the parameters of the page's address,
// and the body of the request. All three keep JSON as text, so numbers keep their digits.
import { fromRelaxedJson } from '../../encoding/text/relaxed-json.ts';
import { syntaxProblem } from '../json/syntax.ts';
import { compact, elements, members } from '../json/text.ts';
import { parsePathList, pointerOf } from './paths.ts';

export type Mode = 'find' | 'aggregate';

export interface Grouping {
  readonly path: string;
  readonly by: 'value' | 'chars' | 'step';
  /** How many characters, or how large a step. */
  readonly size: string;
}

const OPERATORS = ['sum', 'avg', 'min', 'max', 'quantile'] as const;

export interface Computation {
  readonly operator: (typeof OPERATORS)[number];
  readonly path: string;
  /** Only a quantile uses it. */
  readonly q: string;
}

export interface QueryForm {
  readonly mode: Mode;
  readonly prefix: string;
  /** Relaxed JSON, as it was typed. Without text, all values match. */
  readonly filter: string;
  /** Paths with commas between them. */
  readonly sort: string;
  /** The paths to return, with commas between them. Without text, the query returns whole values. */
  readonly fields: string;
  /** The columns by which the node sorts groups, with commas between them. */
  readonly groupSort: string;
  /** The number of groups to return, as it was typed. Without text, the aggregate returns all groups. */
  readonly limit: string;
  readonly groupBy: readonly Grouping[];
  readonly compute: readonly Computation[];
  /** A name demands that index, and false a scan. Undefined: the planner chooses. */
  readonly index: string | false | undefined;
  /** In seconds. */
  readonly timeout: number;
  readonly at: number | undefined;
}

export interface QueryParameters {
  readonly tab?: string;
  readonly prefix?: string;
  readonly filter?: string;
  readonly sort?: string;
  readonly fields?: string;
  readonly groupSort?: string;
  readonly limit?: string;
  /** A JSON array, as in the request. */
  readonly groupBy?: string;
  /** A JSON array of what the request has by name. */
  readonly compute?: string;
  readonly index?: string;
  readonly scan?: string;
  readonly timeout?: string;
  readonly at?: number;
}

export const DEFAULT_TIMEOUT_SECONDS = 10;
export const MAX_TIMEOUT_SECONDS = 300;
export const NEW_GROUPING: Grouping = { path: '', by: 'value', size: '' };
export const NEW_COMPUTATION: Computation = { operator: 'sum', path: '', q: '0.99' };

/** What is malformed in an address that somebody has edited is left out, except for the filter. */
export function formOf(parameters: QueryParameters): QueryForm {
  const {
    tab,
    prefix = '',
    filter = '',
    sort = '',
    fields = '',
    groupSort = '',
    limit = '',
    index,
    scan,
    at,
  } = parameters;
  const timeout = Number(parameters.timeout);
  return {
    mode: tab === 'aggregate' ? 'aggregate' : 'find',
    prefix,
    filter,
    sort,
    fields,
    groupSort,
    limit,
    groupBy: listOf(parameters.groupBy).flatMap(groupingOf),
    compute: listOf(parameters.compute).flatMap(computationOf),
    index: scan === undefined ? index : false,
    timeout: Number.isFinite(timeout) && timeout > 0 ? timeout : DEFAULT_TIMEOUT_SECONDS,
    at,
  };
}

function listOf(text = ''): string[] {
  return text.startsWith('[') && syntaxProblem(text) === null ? elements(text) : [];
}

function stringOf(text: string | undefined): string | null {
  return text?.startsWith('"') === true ? (JSON.parse(text) as string) : null;
}

function groupingOf(text: string): Grouping[] {
  const found = members(text);
  const path = stringOf(text) ?? stringOf(found.get('path'));
  const by = found.has('chars') ? 'chars' : found.has('step') ? 'step' : 'value';
  return path === null ? [] : [{ path, by, size: found.get(by) ?? '' }];
}

function computationOf(text: string): Computation[] {
  const found = members(text);
  return OPERATORS.flatMap((operator) => {
    const path = stringOf(found.get(`$${operator}`));
    return path === null ? [] : [{ operator, path, q: found.get('q') ?? NEW_COMPUTATION.q }];
  });
}

/** The form has no `formProblemOf`. The fields of the other mode stay, so that it can be opened again. */
export function parametersOf(form: QueryForm): QueryParameters {
  const { mode, prefix, filter, sort, fields, groupSort, limit, index, timeout, at } = form;
  const groupBy = form.groupBy.filter(isWhole).map(groupingJson);
  const compute = form.compute.filter(isWhole).map(computationJson);
  return {
    ...(mode === 'aggregate' && { tab: mode }),
    prefix,
    ...(filter.trim() !== '' && { filter }),
    ...(sort.trim() !== '' && { sort }),
    ...(fields.trim() !== '' && { fields }),
    ...(groupSort.trim() !== '' && { groupSort }),
    ...(limit.trim() !== '' && { limit }),
    ...(groupBy.length > 0 && { groupBy: `[${groupBy.join()}]` }),
    ...(compute.length > 0 && { compute: `[${compute.join()}]` }),
    ...(index !== undefined && (index === false ? { scan: 'true' } : { index })),
    ...(timeout !== DEFAULT_TIMEOUT_SECONDS && { timeout: String(timeout) }),
    ...(at !== undefined && { at }),
  };
}

/** `path` points into the request, as in the node's errors. */
export interface FormProblem {
  readonly path: string;
  readonly message: string;
}

/** Why no request can be made of the form. The node checks everything else. */
export function formProblemOf({ mode, filter, groupBy, compute, limit }: QueryForm): FormProblem | null {
  const syntax = filter.trim() === '' ? null : syntaxProblem(fromRelaxedJson(filter).json);
  if (syntax !== null) return { path: '/filter', message: `the filter is not valid JSON: ${syntax.message}` };
  if (mode === 'find') return null;
  if (!/^(?:[1-9]\d*)?$/.test(limit.trim()))
    return { path: '/limit', message: 'expected a number of groups, such as 10' };
  const grouping = groupBy.findIndex((each) => !isWhole(each));
  if (grouping !== -1) {
    const what = groupBy[grouping]!.by === 'chars' ? 'a number of characters' : 'a number as the step';
    return { path: `/groupBy/${grouping}`, message: `expected ${what}, such as 7` };
  }
  const quantile = compute.find((each) => !isWhole(each));
  if (quantile === undefined) return null;
  return { path: computationPointer(quantile), message: 'expected a quantile from 0 to 1, such as 0.99' };
}

function isWhole(row: Grouping | Computation): boolean {
  const number = 'by' in row ? row.by !== 'value' && row.size : row.operator === 'quantile' && row.q;
  return number === false || /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:e[+-]?\d+)?$/i.test(number.trim());
}

function groupingJson({ path, by, size }: Grouping): string {
  return by === 'value' ? JSON.stringify(path) : `{"path":${JSON.stringify(path)},"${by}":${size.trim()}}`;
}

function computationJson({ operator, path, q }: Computation): string {
  return `{"$${operator}":${JSON.stringify(path)}${operator === 'quantile' ? `,"q":${q.trim()}` : ''}}`;
}

/** The name of its result in the request, and the title of its column. */
export function computationName({ operator, path, q }: Computation): string {
  return `${operator}(${operator === 'quantile' ? [path, q.trim()].filter((part) => part !== '').join(', ') : path})`;
}

/** Where the request has this computation. */
export function computationPointer(computation: Computation): string {
  return pointerOf(['compute', computationName(computation)]);
}

/** The computations by name, each once. */
export function computationsOf({ compute }: QueryForm): Map<string, Computation> {
  return new Map(compute.map((computation) => [computationName(computation), computation]));
}

/** The `sort` of the request, in either mode. */
export function sortOf({ mode, sort, groupSort }: QueryForm): string[] {
  return parsePathList(mode === 'find' ? sort : groupSort);
}

/** The body of `POST /query` or `POST /aggregate`. The form has no `formProblemOf`. */
export function requestOf(form: QueryForm, more: { readonly cursor?: string; readonly explain?: true } = {}): string {
  const { mode, prefix, filter, groupBy, index, timeout, at } = form;
  const sort = sortOf(form);
  const fields = parsePathList(form.fields);
  const compute = [...computationsOf(form)].map(([name, each]) => `${JSON.stringify(name)}:${computationJson(each)}`);
  const options = { index, timeout: timeout === DEFAULT_TIMEOUT_SECONDS ? undefined : timeout, at, ...more };
  const parts = [
    `"prefix":${JSON.stringify(prefix)}`,
    filter.trim() !== '' && `"filter":${compact(fromRelaxedJson(filter).json)}`,
    mode === 'find' && fields.length > 0 && `"fields":${JSON.stringify(fields)}`,
    mode === 'aggregate' && groupBy.length > 0 && `"groupBy":[${groupBy.map(groupingJson).join()}]`,
    mode === 'aggregate' && compute.length > 0 && `"compute":{${compute.join()}}`,
    sort.length > 0 && `"sort":${JSON.stringify(sort)}`,
    mode === 'aggregate' && form.limit.trim() !== '' && `"limit":${form.limit.trim()}`,
    JSON.stringify(options).slice(1, -1),
  ];
  return `{${parts.filter((part) => part !== false && part !== '').join()}}`;
}

/** The rest of a problem's path, if it points to `pointer` or into it. Otherwise null. */
export function pathBelow(problem: FormProblem | null, pointer: string): string | null {
  return problem !== null && `${problem.path}/`.startsWith(`${pointer}/`) ? problem.path.slice(pointer.length) : null;
}
