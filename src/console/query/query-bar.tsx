import { useComputed, type Signal } from '@preact/signals';
import type { JSX } from 'preact';
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { timeMsOf } from '../api/cluster-time.ts';
import { CodeButton } from '../code/code-button.tsx';
import { queryActions } from '../code/query-snippets.ts';
import { currentIndexes } from '../indexes/current-indexes.ts';
import { Editor } from '../json/editor.tsx';
import { Button } from '../parts/button.tsx';
import { Field, SegmentedControl, Select } from '../parts/fields.tsx';
import { Icon } from '../parts/icons.tsx';
import { clockTime, duration, visible } from '../parts/text.ts';
import { readable } from '../state/session.ts';
import { AggregateFields, GroupOrderFields } from './aggregate-fields.tsx';
import {
  DEFAULT_TIMEOUT_SECONDS,
  MAX_TIMEOUT_SECONDS,
  pathBelow,
  formProblemOf,
  type FormProblem,
  type QueryForm,
} from './query-form.ts';
import type { QueryControls } from './use-run.ts';

interface QueryBarProps {
  readonly draft: Signal<QueryForm>;
  /** The query of the address, and what is wrong with it. */
  readonly asked: QueryForm;
  readonly problem: FormProblem | null;
  readonly run: QueryControls;
  readonly onAsk: (form: QueryForm) => void;
}

const TIMEOUTS_SECONDS = [DEFAULT_TIMEOUT_SECONDS, 60, MAX_TIMEOUT_SECONDS];

export function QueryBar({ draft, asked, problem: askedProblem, run, onAsk }: QueryBarProps): JSX.Element {
  const form = draft.value;
  const bar = useRef<HTMLFormElement>(null);
  const filter = useComputed(() => draft.value.filter);
  const [unsent, setUnsent] = useState<FormProblem | null>(null);
  const problem = unsent ?? askedProblem;
  const edit = (fields: Partial<QueryForm>): void => {
    draft.value = { ...draft.peek(), ...fields };
    setUnsent(null);
  };
  const submit = (event?: Event): void => {
    event?.preventDefault();
    const found = formProblemOf(draft.peek());
    setUnsent(found);
    if (found === null) onAsk(draft.peek());
  };
  /** A change that needs no more typing takes effect at once, if the page shows an answer. */
  const choose = (fields: Partial<QueryForm>): void => {
    edit(fields);
    if (run.answer !== null) submit();
  };
  const onKey = (event: KeyboardEvent): void => {
    if (document.querySelector('dialog[open]') !== null) return;
    if (event.key === 'Escape') run.cancel();
    if (event.key !== 'Enter' || !(event.ctrlKey || event.metaKey)) return;
    // The editor would insert a line.
    event.stopPropagation();
    submit(event);
  };
  const cancel = (): void => {
    run.cancel();
    // The button is about to be removed, which would lose the focus.
    bar.current?.querySelector<HTMLElement>('[type=submit]')?.focus();
  };
  useLayoutEffect(() => setUnsent(null), [asked]);
  const isFilterAsked = form.filter === asked.filter;
  const violations = useMemo(() => {
    const path = isFilterAsked ? pathBelow(askedProblem, '/filter') : null;
    return path === null ? [] : [{ path, message: askedProblem!.message }];
  }, [askedProblem, isFilterAsked]);

  return (
    <form ref={bar} class="card query-bar" aria-label="Query" onSubmit={submit} onKeyDownCapture={onKey}>
      <div class="query-fields">
        <Field
          label="Prefix"
          value={form.prefix}
          onInput={(prefix) => edit({ prefix })}
          placeholder="all keys"
          suggestions={knownPrefixes()}
          isInvalid={pathBelow(problem, '/prefix') !== null}
        />
        <div class="field query-filter">
          <span aria-hidden="true">Filter</span>
          <Editor
            text={filter}
            isJson
            isRelaxed
            isReadOnly={false}
            label="Filter"
            placeholder={'e.g. {total: {$gt: 100}}'}
            isCompact
            violations={violations}
            onChange={(text) => edit({ filter: text })}
          />
        </div>
        {form.mode === 'find' && (
          <Field
            label="Sort"
            value={form.sort}
            onInput={(sort) => edit({ sort })}
            placeholder="e.g. -total"
            isInvalid={pathBelow(problem, '/sort') !== null}
          />
        )}
        {form.mode === 'find' && (
          <Field
            label="Show only"
            value={form.fields}
            onInput={(fields) => edit({ fields })}
            placeholder="all members"
            isInvalid={pathBelow(problem, '/fields') !== null}
          />
        )}
        {form.mode === 'aggregate' && <GroupOrderFields form={form} problem={problem} onEdit={edit} />}
      </div>
      {form.mode === 'aggregate' && <AggregateFields form={form} problem={problem} onEdit={edit} />}
      {problem !== null && (
        <div class="failure" role="alert">
          <Icon name="warning" />
          <div>
            <strong class="mono">{visible(problem.path)}</strong> {visible(problem.message)}
          </div>
        </div>
      )}
      <div class="query-options">
        <SegmentedControl
          label="Kind of query"
          value={form.mode}
          options={{ find: 'Find', aggregate: 'Aggregate' }}
          onChange={(mode) => choose({ mode })}
        />
        <IndexSelect index={form.index} onChange={(index) => edit({ index })} />
        <Select
          label="Timeout"
          isBare
          value={String(form.timeout)}
          options={Object.fromEntries([...TIMEOUTS_SECONDS, form.timeout].map((each) => [each, timeoutText(each)]))}
          onChange={(seconds) => edit({ timeout: Number(seconds) })}
        />
        {form.at !== undefined && (
          <span class="moment">
            As it was at {clockTime(timeMsOf(form.at))}
            <Button icon="close" label="Query the present" onClick={() => choose({ at: undefined })} />
          </span>
        )}
        <div class="actions">
          {run.status === 'running' && (
            <Button title="Cancel (Esc)" onClick={cancel}>
              Cancel
            </Button>
          )}
          <Button type="submit" kind="primary" icon="play" title="Run (Ctrl Enter)">
            Run
          </Button>
          <CodeButton
            blocked={formProblemOf(form) === null ? null : 'Correct the query first'}
            actions={() => queryActions(form)}
          />
        </div>
      </div>
    </form>
  );
}

function timeoutText(seconds: number): string {
  return `Timeout ${seconds < 60 ? `${seconds} s` : duration(seconds * 1_000)}`;
}

function knownPrefixes(): string[] {
  const prefixes = [...(readable.value ?? []), ...(currentIndexes.value ?? [])].map(({ prefix = '' }) => prefix);
  return [...new Set(prefixes)].filter((prefix) => prefix !== '');
}

interface IndexSelectProps {
  readonly index: QueryForm['index'];
  readonly onChange: (index: QueryForm['index']) => void;
}

const NAMED = 'index ';

function IndexSelect({ index, onChange }: IndexSelectProps): JSX.Element {
  const names = [
    ...(currentIndexes.value ?? []).map(({ name }) => name),
    ...(typeof index === 'string' ? [index] : []),
  ];
  return (
    <Select
      label="Index"
      isBare
      value={index === undefined ? 'best' : index === false ? 'scan' : NAMED + index}
      options={{
        best: 'Best plan',
        scan: 'Scan, no index',
        ...Object.fromEntries(names.map((name) => [NAMED + name, `Index ${visible(name)}`])),
      }}
      onChange={(next: string) => onChange(next === 'best' ? undefined : next !== 'scan' && next.slice(NAMED.length))}
    />
  );
}
