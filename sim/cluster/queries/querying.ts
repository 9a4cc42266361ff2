import { CairnError } from '../../../src/base/errors.ts';
import type { GroupsJson } from '../../../src/base/query-json.ts';
import type { QueryPageJson } from '../../checkers/queries/request-json.ts';
import { parseAggregate, parseQuery } from '../../../src/encoding/json/query/parse-request.ts';
import { InvariantViolation } from '../../checkers/invariant-violation.ts';
import { checkAgainstScan, type Answer, type AnsweredItem, type Question } from '../../checkers/queries/answers.ts';
import { stageOf } from './conversion-stages.ts';
import type { QueryWorld } from './query-world.ts';

const TRIES_OF_PAGE = 3;
const RETRY_MS = 30;
/** A cursor that never ends would otherwise keep a run busy for ever. */
const MAX_PAGES = 500;
const INDEX_ERRORS: ReadonlySet<string> = new Set(['index_not_found', 'index_refused']);

type Page = Partial<QueryPageJson<AnsweredItem> & GroupsJson> &
  Pick<GroupsJson, 'revision' | 'plan'> &
  Pick<Answer, 'order'>;

/** Clients that send queries. Each page may go to another node. */
export class Querying {
  readonly answers: Answer[] = [];
  /** The last error, or null after a call that got no answer. */
  refusal: CairnError | null = null;
  /** The names of the indexes that nobody removes during a conversion. */
  readonly lastingIndexes = new Set<string>();
  /** The first answer to each question that names a lasting index, by its request without `at` and `cursor`. */
  readonly served = new Map<string, Pick<Answer, 'question' | 'revision'>>();
  readonly #world: QueryWorld;

  constructor(world: QueryWorld) {
    this.#world = world;
  }

  /** Runs the query. If it has used an index, compares the result with a scan at the same revision. */
  async askAndScan(question: Question, betweenPages?: () => Promise<unknown>): Promise<Answer | null> {
    const answer = await this.ask(question, betweenPages);
    if (answer === null || answer.plans.every((index) => index === null)) return answer;
    const members = { at: answer.revision, index: false, ...(question.kind === 'query' && { limit: 100 }) };
    const scan = await this.ask(withMembers(question, members));
    if (scan?.isWhole !== true || answer.order === 'either' || scan.order !== answer.order) return answer;
    checkAgainstScan(answer, scan);
    this.#world.reached.count('answers of an index compared with a scan');
    return answer;
  }

  /** Resolves with null if not even the first page came. */
  async ask(question: Question, betweenPages?: () => Promise<unknown>): Promise<Answer | null> {
    const invoked = this.#world.point();
    const first = await this.#page(question);
    if (first === null) return null;
    const returned = this.#world.point();
    const pages = [first];
    this.#rememberServed(question, first);
    for (let { cursor } = first; cursor !== undefined; { cursor } = pages.at(-1)!) {
      if (pages.length === MAX_PAGES) throw wrongPage(question, `has more than ${MAX_PAGES} pages`);
      await betweenPages?.();
      const page = await this.#page(withMembers(question, { cursor }));
      if (page === null) break;
      if (page.revision !== first.revision) throw wrongPage(question, 'has pages of different revisions');
      pages.push(page);
    }
    const answer: Answer = {
      question,
      revision: first.revision,
      plans: pages.map(({ plan }) => plan.index),
      items: pages.flatMap(({ items = [] }) => items),
      groups: first.groups ?? [],
      isWhole: pages.at(-1)!.cursor === undefined,
      order: first.order,
      invoked,
      returned,
    };
    this.answers.push(answer);
    this.#count(answer);
    if (first.plan.indexes !== undefined) this.#world.reached.count('answers of a union of indexes');
    return answer;
  }

  async #page(question: Question): Promise<Page | null> {
    const { scheduler, reached } = this.#world;
    const text = JSON.stringify(question.request);
    const request = (question.kind === 'query' ? parseQuery : parseAggregate)(Buffer.from(text));
    for (let tries = 0; tries < TRIES_OF_PAGE; tries++) {
      const served = this.served.get(withoutPosition(question));
      const { mayOrderText } = this.#world;
      const answer = await this.#world.ask(text, async (service, { node }): Promise<Page> => {
        const orderAt = this.#world.orderAt(node);
        const page = JSON.parse(Buffer.from(await service.query(request, {})).toString()) as Page;
        return { ...page, order: orderAt(page.revision) };
      });
      if (answer !== null && !(answer instanceof CairnError)) return checked(question, answer, mayOrderText);
      this.refusal = answer;
      reached.count(`queries refused: ${answer?.code ?? 'no answer'}`);
      if (answer !== null && INDEX_ERRORS.has(answer.code)) {
        if (!question.request.index) throw wrongPage(question, `demands no index, and got ${answer.code}`);
        if (served !== undefined) this.#checkRefusal(question, served.revision, answer);
        break;
      }
      if (answer?.code === 'history_gone' || answer?.code === 'not_implemented') break;
      await scheduler.sleep(RETRY_MS);
    }
    return null;
  }

  /** A scan that has stood in for the index does not show that the index fits the question. */
  #rememberServed(question: Question, { revision, plan }: Page): void {
    const { index } = question.request;
    const key = withoutPosition(question);
    if (typeof index !== 'string' || !this.lastingIndexes.has(index) || plan.index === null) return;
    if (this.served.has(key)) this.#world.reached.count('repeated queries that name a converted index');
    else this.served.set(key, { question, revision });
  }

  /** A lasting index has served the question at `servedAt`. Only the end of the text indexes takes older revisions away. */
  #checkRefusal({ kind, request }: Question, servedAt: number, { message }: CairnError): void {
    const hasEnded = this.#world.cluster.hosts.some(
      ({ running }) => running !== null && stageOf(running.node) === 'ended',
    );
    const isPast = request.at !== undefined || 'cursor' in request;
    if ((request.at ?? Infinity) < servedAt || (isPast && hasEnded)) return;
    const problem = `the ${kind} ${JSON.stringify(request)} was answered @${servedAt}, and later refused: ${message}`;
    throw new InvariantViolation('switch-after-successors', problem);
  }

  #count({ question, plans }: Answer): void {
    const { reached } = this.#world;
    const by = plans[0] === null ? 'a scan' : 'an index';
    reached.count(`${question.kind === 'query' ? 'queries' : 'aggregates'} answered by ${by}`);
    if (question.request.at !== undefined && plans[0] !== null) reached.count('answers of an index about the past');
    const filter = JSON.stringify(question.request.filter ?? {});
    for (const operator of ['$elemMatch', '$regex', '$ne']) {
      if (plans[0] !== null && filter.includes(operator)) reached.count(`answers of an index for ${operator}`);
    }
    if (new Set(plans).size > 1) reached.count('cursors that went on with another plan');
  }
}

export function withMembers(question: Question, members: object): Question {
  return { ...question, request: { ...question.request, ...members } };
}

function withoutPosition(question: Question): string {
  return JSON.stringify(withMembers(question, { at: undefined, cursor: undefined }));
}

/** Until a conversion has ended, a scan stands in for a demanded index that cannot serve the request. */
function checked(question: Question, page: Page, isConverting: boolean): Page {
  const { at = page.revision, index } = question.request;
  const { items = [], cursor, revision, plan } = page;
  const isDemanded = typeof index === 'string' ? plan.index === index : index === (plan.index !== null);
  if (index !== undefined && !isDemanded && !(isConverting && plan.index === null))
    throw wrongPage(question, `was answered by ${plan.index ?? 'a scan'}`);
  if (revision !== at) throw wrongPage(question, `was answered @${revision}`);
  if (question.kind === 'query' && items.length > (question.request.limit ?? Infinity)) {
    throw wrongPage(question, `has a page of ${items.length} items`);
  }
  if (cursor !== undefined && items.length === 0) throw wrongPage(question, 'has an empty page that is not the last');
  return page;
}

function wrongPage({ kind, request }: Question, problem: string): InvariantViolation {
  return new InvariantViolation('index-changes-no-answer', `the ${kind} ${JSON.stringify(request)} ${problem}`);
}
