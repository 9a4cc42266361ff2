import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { readGroups, findItems, type Groups, type ItemPage } from '../api/queries.ts';
import { requestOf, type QueryForm } from './query-form.ts';

export type Answer = (ItemPage | Groups) & {
  /** What was asked. */
  readonly form: QueryForm;
  /** The time for all pages, as measured in the browser. */
  readonly tookMs: number;
};

interface RunState {
  readonly status: 'idle' | 'running' | 'cancelled';
  /** Is kept while the same query runs again or is sorted differently, so that the table keeps the focus. */
  readonly answer: Answer | null;
  readonly error: unknown;
}

export interface QueryControls extends RunState {
  readonly cancel: () => void;
  /** Adds the next page to the answer. */
  readonly more: () => void;
}

const IDLE: RunState = { status: 'idle', answer: null, error: null };

/** Runs the query whenever `form` is another object. Null runs nothing. */
export function useRun(form: QueryForm | null): QueryControls {
  const [state, setState] = useState(IDLE);
  const running = useRef<AbortController | null>(null);
  const start = (asked: QueryForm, earlier: Answer | null): void => {
    running.current?.abort();
    const { signal } = (running.current = new AbortController());
    setState(({ answer }) => ({
      status: 'running',
      answer: answer !== null && hasSameRows(answer.form, asked) ? answer : null,
      error: null,
    }));
    answerOf(asked, earlier, signal).then(
      (answer) => signal.aborted || setState({ ...IDLE, answer }),
      (error: unknown) => signal.aborted || setState({ ...IDLE, answer: earlier, error }),
    );
  };
  useLayoutEffect(() => {
    if (form === null) setState(IDLE);
    else start(form, null);
    return () => running.current?.abort();
  }, [form]);
  const cancel = (): void => {
    running.current?.abort();
    setState((last) =>
      last.status === 'running'
        ? { ...last, status: 'cancelled', answer: last.answer?.form === form ? last.answer : null }
        : last,
    );
  };
  return { ...state, cancel, more: () => form !== null && start(form, state.answer) };
}

function hasSameRows(a: QueryForm, b: QueryForm): boolean {
  return requestOf({ ...a, sort: '' }) === requestOf({ ...b, sort: '' });
}

async function answerOf(form: QueryForm, earlier: Answer | null, signal: AbortSignal): Promise<Answer> {
  const beganMs = performance.now() - (earlier?.tookMs ?? 0);
  const found =
    form.mode === 'aggregate'
      ? await readGroups(requestOf(form), signal)
      : earlier !== null && 'items' in earlier
        ? await withNextPage(form, earlier, signal)
        : await findItems(requestOf(form), signal);
  return { ...found, form, tookMs: performance.now() - beganMs };
}

async function withNextPage(form: QueryForm, earlier: ItemPage, signal: AbortSignal): Promise<ItemPage> {
  const { items, cursor, plan } = await findItems(requestOf(form, { cursor: earlier.cursor! }), signal);
  const examined = (earlier.plan.examined ?? 0) + (plan.examined ?? 0);
  const indexRows = (earlier.plan.indexRows ?? 0) + (plan.indexRows ?? 0);
  return { items: [...earlier.items, ...items], cursor, plan: { ...plan, examined, indexRows } };
}
