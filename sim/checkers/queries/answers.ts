import type { GroupJson } from '../../../src/base/query-json.ts';
import type { AggregateJson, QueryJson } from './request-json.ts';
import { modelCompare, modelCompareText, modelMatches, modelSortValue, type TimeOrder } from './filter-model.ts';
import { modelGroups } from './query-model.ts';
import { InvariantViolation } from '../invariant-violation.ts';
import { asBytes, type LiveRow, type RowHistory } from './row-history.ts';

const RULE = 'index-changes-no-answer';
const ORDER_RULE = 'one-order-of-times';
const SHOWN_KEY_CHARS = 24;

export type Question =
  | { readonly kind: 'query'; readonly request: QueryJson }
  | { readonly kind: 'aggregate'; readonly request: AggregateJson };

export interface AnsweredItem {
  readonly key: string;
  readonly revision: number;
  /** Absent with `keysOnly`. */
  readonly value?: unknown;
}

/** All pages that a client got for one question. */
export interface Answer {
  readonly question: Question;
  readonly revision: number;
  /** The index of each page, or null for a scan. */
  readonly plans: readonly (string | null)[];
  readonly items: readonly AnsweredItem[];
  readonly groups: readonly GroupJson[];
  /** False: the client got only the first pages. */
  readonly isWhole: boolean;
  /** The order that all pages must follow. With `either`, they must follow the same one. */
  readonly order: TimeOrder | 'either';
  /** When the first page was asked for and when it came, as points in the order of all calls. */
  readonly invoked: number;
  readonly returned: number;
}

/** Throws unless the answer is what the slow models give for the values at its revision. Returns the order that fits. */
export function checkAgainstModel(answer: Answer, values: RowHistory): TimeOrder {
  const byInstants = modelProblem(answer, values, 'instants');
  if (byInstants === null && answer.order !== 'text') return 'instants';
  const byText = modelProblem(answer, values, 'text');
  if (byText === null && answer.order !== 'instants') return 'text';
  if (answer.order === 'either' && byText !== byInstants) {
    const problems = `as text, ${byText}; as instants, ${byInstants}`;
    throw new InvariantViolation(ORDER_RULE, `${describe(answer)} follows neither order of times: ${problems}`);
  }
  const problem = answer.order === 'text' ? byText : byInstants;
  const rule = byText === null || byInstants === null ? ORDER_RULE : RULE;
  throw new InvariantViolation(rule, `${describe(answer)} differs from the model: ${problem}`);
}

/** In an aggregate, `order` applies only to the filter. Its groups, `$min` and `$max` always follow the instants. */
function modelProblem(answer: Answer, values: RowHistory, order: TimeOrder): string | null {
  const { question, revision } = answer;
  const { prefix, filter = {} } = question.request;
  const matching = values
    .liveUnder(asBytes(prefix), revision)
    .filter(({ isJson, payload }) => isJson && modelMatches(filter, payload, order));
  return question.kind === 'aggregate'
    ? groupsProblem(answer.groups, JSON.parse(modelGroups(question.request, matching.map(payloadOf))))
    : itemsProblem(answer, question.request, sorted(matching, question.request.sort ?? [], order).map(itemOf));
}

/** Throws unless the answer is that of a whole scan at the same revision. */
export function checkAgainstScan(answer: Answer, scan: Answer): void {
  const { question } = answer;
  const problem =
    question.kind === 'aggregate'
      ? groupsProblem(answer.groups, scan.groups)
      : itemsProblem(answer, question.request, scan.items);
  if (problem !== null) throw new InvariantViolation(RULE, `${describe(answer)} differs from a scan: ${problem}`);
}

export function describe({ question, revision, plans }: Answer): string {
  const by = [...new Set(plans)].map((index) => index ?? 'scan').join(', ');
  return `the ${question.kind} ${JSON.stringify(question.request)} @${revision} (by ${by})`;
}

export function shownKey(key: string): string {
  return key.length > SHOWN_KEY_CHARS ? `${key.slice(0, SHOWN_KEY_CHARS)}...` : key;
}

function groupsProblem(found: unknown, expected: unknown): string | null {
  const [foundText, expectedText] = [found, expected].map((groups) => JSON.stringify(groups));
  return foundText === expectedText ? null : `expected ${expectedText}, found ${foundText}`;
}

function itemsProblem({ items, isWhole }: Answer, request: QueryJson, all: readonly AnsweredItem[]): string | null {
  const expected = new Map(all.map((item) => [item.key, item]));
  const seen = new Set<string>();
  for (const { key, revision, value } of items) {
    const right = expected.get(key);
    if (seen.has(key)) return `${shownKey(key)} comes twice`;
    seen.add(key);
    if (right === undefined) return `${shownKey(key)} @${revision} does not belong to it`;
    if (right.revision !== revision) return `expected ${shownKey(key)} @${right.revision}, found @${revision}`;
    const rightValue = request.keysOnly === true ? undefined : right.value;
    if (JSON.stringify(value) !== JSON.stringify(rightValue)) return `${shownKey(key)} has another value`;
  }
  const missing = isWhole ? all.find(({ key }) => !seen.has(key)) : undefined;
  if (missing !== undefined) return `${shownKey(missing.key)} @${missing.revision} is missing`;
  // Without `sort`, each plan may have its own order.
  if (request.sort === undefined) return null;
  const at = items.findIndex(({ key }, i) => key !== all[i]!.key);
  return at === -1 ? null : `expected ${shownKey(all[at]!.key)} as item ${at}, found ${shownKey(items[at]!.key)}`;
}

/** `rows` are in the order of keys, which break ties in the direction of the last path. */
function sorted(rows: readonly LiveRow[], sort: readonly string[], order: TimeOrder): LiveRow[] {
  const compare = order === 'text' ? modelCompareText : modelCompare;
  const signs = sort.map((path) => (path.startsWith('-') ? -1 : 1));
  const ranked = (signs.at(-1) === -1 ? rows.toReversed() : rows).map((row) => {
    return {
      row,
      fields: sort.map((path) => modelSortValue(row.payload, path.replace(/^-/, ''), path.startsWith('-'), order)),
    };
  });
  ranked.sort((a, b) => signs.map((sign, i) => sign * compare(a.fields[i]!, b.fields[i]!)).find(Boolean) ?? 0);
  return ranked.map(({ row }) => row);
}

function payloadOf({ payload }: LiveRow): string {
  return payload;
}

function itemOf({ key, revision, payload }: LiveRow): AnsweredItem {
  return { key: Buffer.from(key, 'latin1').toString(), revision, value: JSON.parse(payload) };
}
