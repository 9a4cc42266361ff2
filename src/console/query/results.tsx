import type { JSX } from 'preact';
import { ApiError } from '../api/request.ts';
import { Button } from '../parts/button.tsx';
import { Empty, Failure, Loading } from '../parts/states.tsx';
import { count } from '../parts/text.ts';
import { ChangeMatches } from './change-matches.tsx';
import { GroupTableView } from './group-table.tsx';
import { ItemTable } from './item-table.tsx';
import { MAX_TIMEOUT_SECONDS, type QueryForm } from './query-form.ts';
import type { Answer, QueryControls } from './use-run.ts';

interface ResultsViewProps {
  readonly form: QueryForm;
  readonly run: QueryControls;
  /** The bar says what is wrong with the query. */
  readonly isRefused: boolean;
  readonly onAsk: (form: QueryForm) => void;
}

/** The table holds its rows in memory. Programs and the command have no such limit. */
const MAX_ITEMS = 10_000;
const OPERATORS = '$eq $ne $gt $gte $lt $lte $in $nin $all $size $exists $regex $not $elemMatch $and $or';

export function ResultsView(props: ResultsViewProps): JSX.Element {
  const { form, run, onAsk } = props;
  const { answer, status, error } = run;
  const hasMore = answer !== null && 'items' in answer && answer.cursor !== null;
  const isFull = hasMore && answer.items.length >= MAX_ITEMS;
  return (
    <section class="card results" aria-label="Results">
      {answer === null ? (
        <NoAnswer {...props} />
      ) : sizeOf(answer) === 0 ? (
        <Empty icon="search" title="No value matches">
          <p>Check the prefix, the paths and the types: the number 7 does not match the string "7".</p>
        </Empty>
      ) : 'items' in answer ? (
        <ItemTable form={answer.form} items={answer.items} onSort={(sort) => onAsk({ ...form, sort })} />
      ) : (
        <GroupTableView form={answer.form} groups={answer.groups} />
      )}
      {answer !== null && error !== null && <Failure error={error} isSmall />}
      <footer class={answer === null ? 'hidden' : ''}>
        <span role="status">{status === 'running' ? 'Running…' : answer === null ? '' : summaryOf(answer)}</span>
        {hasMore && (
          <Button
            isBusy={status === 'running'}
            blocked={isFull ? `The table has at most ${count(MAX_ITEMS, 'key')}. “cairn query” lists all` : null}
            onClick={run.more}
          >
            Load more
          </Button>
        )}
        {answer !== null && 'items' in answer && answer.items.length > 0 && answer.form.at === undefined && (
          <ChangeMatches form={answer.form} onChanged={() => onAsk(form)} />
        )}
      </footer>
    </section>
  );
}

function sizeOf(answer: Answer): number {
  return 'items' in answer ? answer.items.length : answer.groups.length;
}

function summaryOf(answer: Answer): string {
  const { tookMs } = answer;
  const size = count(sizeOf(answer), 'items' in answer ? 'key' : 'group');
  const took = tookMs < 1_000 ? `${Math.ceil(tookMs)} ms` : `${(tookMs / 1_000).toFixed(1)} s`;
  const mayHaveMore = 'items' in answer ? answer.cursor !== null : sizeOf(answer) === parseInt(answer.form.limit, 10);
  return `${mayHaveMore ? `The first ${size}` : size} in ${took}`;
}

function NoAnswer({ form, run, isRefused, onAsk }: ResultsViewProps): JSX.Element {
  if (run.status === 'running') return <Loading what="the results" />;
  if (isRefused) {
    return (
      <Empty icon="warning" title="The query did not run">
        <p>Correct the error above, and run the query again.</p>
      </Empty>
    );
  }
  if (run.error !== null) {
    const { label, fields } = remedyOf(run.error, form);
    return <Failure error={run.error} retryLabel={label} onRetry={() => onAsk({ ...form, ...fields })} />;
  }
  if (run.status === 'cancelled') {
    return (
      <Empty icon="pause" title="The query was cancelled">
        <Button icon="refresh" onClick={() => onAsk(form)}>
          Run it again
        </Button>
      </Empty>
    );
  }
  return (
    <Empty icon="search" title="Find values by their content">
      <p>
        Type a prefix and a filter in the syntax of MongoDB, and press Run. A path such as <code>address.city</code>{' '}
        selects a nested member.
      </p>
      <p class="mono">{OPERATORS}</p>
    </Empty>
  );
}

/** How the next try differs, where the same query would fail again. */
function remedyOf(error: unknown, { index, timeout, at }: QueryForm): { label: string; fields: Partial<QueryForm> } {
  const { code, details } = error instanceof ApiError ? error : { code: '', details: {} };
  if (index !== undefined && (code === 'index_refused' || code === 'index_not_found')) {
    return { label: 'Run with the best plan', fields: { index: undefined } };
  }
  // A filter that needs too many steps for one value has this code too, and no time helps it.
  if (code === 'query_too_slow' && 'timeoutMs' in details && timeout < MAX_TIMEOUT_SECONDS) {
    return { label: 'Run with the longest timeout', fields: { timeout: MAX_TIMEOUT_SECONDS } };
  }
  if (code === 'history_gone' && at !== undefined) return { label: 'Query the present', fields: { at: undefined } };
  return { label: 'Try again', fields: {} };
}
