import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { IndexDefinitionJson, PlanJson } from '../../base/query-json.ts';
import { QUERY_PATHS, readExplanation, suggestedIndexOf } from '../api/queries.ts';
import { currentIndexes } from '../indexes/current-indexes.ts';
import { NewIndexDialog } from '../indexes/index-dialogs.tsx';
import { IndexState } from '../indexes/index-state.tsx';
import { Button } from '../parts/button.tsx';
import { count, visible } from '../parts/text.ts';
import { addressOf } from '../state/address.ts';
import { useLoaded } from '../state/poll.ts';
import { useBlocked } from '../state/session.ts';
import { pathListText } from './paths.ts';
import { requestOf, type QueryForm } from './query-form.ts';
import type { QueryControls } from './use-run.ts';

interface PlanCardProps {
  readonly form: QueryForm;
  readonly run: QueryControls;
  readonly onAgain: () => void;
}

/** `explain` is asked beside the query, so a query that is slow or was cancelled has a plan too. */
export function PlanCard({ form, run, onAgain }: PlanCardProps): JSX.Element | null {
  const [proposal, setProposal] = useState<IndexDefinitionJson | null>(null);
  const blocked = useBlocked('admin');
  const indexes = currentIndexes.value ?? [];
  const states = indexes.map(({ name, state }) => `${name} ${state}`).join();
  const { value: explained, error } = useLoaded(
    (signal) => readExplanation(QUERY_PATHS[form.mode], requestOf(form, { explain: true }), signal),
    [form, states],
  );
  const used = run.answer?.form === form ? run.answer.plan : undefined;
  const plan = used ?? explained?.plan;
  const wanted = suggestedIndexOf(run.error) ?? explained?.suggestedIndex;
  // Both requests were refused, and the results say why.
  if (plan === undefined && wanted === undefined && error !== null) return null;

  const building = indexes.filter(({ state, prefix }) => state === 'building' && form.prefix.startsWith(prefix));
  const suggested = indexes.some((index) => isSame(index, wanted)) ? undefined : wanted;
  const better = used?.index === null && used.abandonedIndex === undefined ? (explained?.plan ?? null) : null;
  const rejected = (explained?.rejected ?? []).filter(({ index }) => !building.some(({ name }) => name === index));
  return (
    <section class="card plan" aria-labelledby="plan-title">
      <h2 id="plan-title">Plan</h2>
      <div class="plan-lines">
        <p>{plan === undefined ? <span class="note">Planning…</span> : <PlanSentence plan={plan} form={form} />}</p>
        {explained?.warnings?.map((warning) => (
          <p key={warning} class="warning" role="status">
            Warning: {visible(warning)}.
          </p>
        ))}
        {building.map((index) => (
          <p key={index.name} class="plan-step">
            <IndexLink name={index.name} />
            <IndexState index={index} />
          </p>
        ))}
        {better !== null && better.index !== null && (
          <p class="plan-step">
            <span>
              The next run can use <PlanIndexes plan={better} />.
            </span>
            <Button icon="refresh" onClick={onAgain}>
              Run again
            </Button>
          </p>
        )}
        {suggested !== undefined && (
          <p class="plan-step">
            <span>
              An index by <code>{visible(pathListText(suggested.fields))}</code> would help.
            </span>
            <Button icon="plus" blocked={blocked} onClick={() => setProposal(suggested)}>
              Create this index
            </Button>
          </p>
        )}
        {rejected.length > 0 && (
          <details>
            <summary>{count(rejected.length, 'index', 'indexes')} not used</summary>
            <ul>
              {rejected.map(({ index, reason }) => (
                <li key={index}>
                  <IndexLink name={index} />: {visible(reason)}
                </li>
              ))}
            </ul>
          </details>
        )}
      </div>
      {proposal !== null && <NewIndexDialog proposal={proposal} onClose={() => setProposal(null)} />}
    </section>
  );
}

function isSame(a: IndexDefinitionJson, b: IndexDefinitionJson | undefined): boolean {
  return a.prefix === b?.prefix && JSON.stringify(a.fields) === JSON.stringify(b.fields);
}

function PlanSentence({ plan, form }: { readonly plan: PlanJson; readonly form: QueryForm }): JSX.Element {
  const { index, sortsInMemory = false, examined, indexRows = 0, abandonedIndex } = plan;
  return (
    <>
      {index !== null ? (
        <>
          Reads <PlanIndexes plan={plan} />
        </>
      ) : form.prefix === '' ? (
        'Scans all keys'
      ) : (
        <>
          Scans the prefix <code>{visible(form.prefix)}</code>
        </>
      )}
      {sortsInMemory && ' and sorts in memory'}.{' '}
      {examined !== undefined && <span class="note">{count(examined, 'key')} examined.</span>}
      {indexRows > 0 && <span class="note"> {count(indexRows, 'index row')} read.</span>}
      {abandonedIndex !== undefined && <span class="note"> A scan proved cheaper than {abandonedIndex}.</span>}
      {plan.isPartial === true && <span class="note"> The counts are incomplete.</span>}
    </>
  );
}

function PlanIndexes({ plan }: { readonly plan: PlanJson }): JSX.Element {
  const names = [...new Set(plan.indexes ?? [plan.index!])];
  return (
    <>
      {names.length === 1 ? 'the index ' : 'the indexes '}
      {names.map((name, i) => [i > 0 && ', ', <IndexLink key={name} name={name} />])}
      {plan.indexes !== undefined && ` for the ${plan.indexes.length} branches of the $or`}
    </>
  );
}

function IndexLink({ name }: { readonly name: string }): JSX.Element {
  return <a href={addressOf({ view: 'indexes', filter: name })}>{name}</a>;
}
