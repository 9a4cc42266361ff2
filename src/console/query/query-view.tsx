import { useSignal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect, useLayoutEffect, useMemo, useState } from 'preact/hooks';
import { ApiError } from '../api/request.ts';
import { followIndexes } from '../indexes/current-indexes.ts';
import { shortcuts } from '../parts/shortcuts.ts';
import { addressOf, go, route, type Route } from '../state/address.ts';
import { PlanCard } from './plan-card.tsx';
import { QueryBar } from './query-bar.tsx';
import { formOf, parametersOf, formProblemOf, type FormProblem, type QueryForm } from './query-form.ts';
import { ResultsView } from './results.tsx';
import { useRun } from './use-run.ts';

/** The address has the query that runs, if it has a prefix. The bar has a draft until the user runs it. */
export function QueryView(): JSX.Element {
  const address = route.value;
  const [attempt, setAttempt] = useState(0);
  const form = useMemo(() => formOf(address), [address, attempt]);
  const draft = useSignal(form);
  const ownProblem = useMemo(() => formProblemOf(form), [form]);
  const isAsked = address.prefix !== undefined && ownProblem === null;
  const run = useRun(isAsked ? form : null);
  const problem = useMemo(() => ownProblem ?? refusalOf(run.error), [ownProblem, run.error]);
  const ask = (next: QueryForm): void => {
    const target: Route = { view: 'query', ...parametersOf(next) };
    if (addressOf(target) === location.hash) setAttempt((last) => last + 1);
    else go(target);
  };
  useLayoutEffect(() => void (draft.value = form), [form]);
  useEffect(followIndexes, []);
  useEffect(() => shortcuts({ Escape: run.cancel }), [form]);
  return (
    <main class="page query">
      <h1 class="hidden">Query</h1>
      <QueryBar draft={draft} asked={form} problem={problem} run={run} onAsk={ask} />
      {isAsked && <PlanCard form={form} run={run} onAgain={() => ask(form)} />}
      <ResultsView form={form} run={run} isRefused={problem !== null} onAsk={ask} />
    </main>
  );
}

/** What the node has found wrong with a part of the request. */
function refusalOf(error: unknown): FormProblem | null {
  if (!(error instanceof ApiError)) return null;
  const { path, reason } = error.details;
  if (typeof path !== 'string') return null;
  return { path, message: typeof reason === 'string' ? reason : error.message };
}
