import type { ComponentChildren, JSX } from 'preact';
import { useId, useRef, useState } from 'preact/hooks';
import { readRange } from '../api/keys.ts';
import { Button } from '../parts/button.tsx';
import { Field, Select } from '../parts/fields.tsx';
import { useLoaded } from '../state/poll.ts';
import { pathListText, pathsIn } from './paths.ts';
import {
  computationsOf,
  NEW_COMPUTATION,
  NEW_GROUPING,
  pathBelow,
  computationPointer,
  type FormProblem,
  type Grouping,
  type QueryForm,
} from './query-form.ts';

interface AggregateFieldsProps {
  readonly form: QueryForm;
  readonly problem: FormProblem | null;
  readonly onEdit: (fields: Partial<QueryForm>) => void;
}

const MAX_GROUPINGS = 4;
const MAX_COMPUTATIONS = 16;
const SAMPLED_KEYS = 10;
const GROUPINGS = { value: 'each value', chars: 'first characters', step: 'steps of' };
const FIRST_SIZES: Readonly<Record<Grouping['by'], string>> = { value: '', chars: '7', step: '10' };
const OPERATORS = { sum: 'Sum', avg: 'Average', min: 'Minimum', max: 'Maximum', quantile: 'Quantile' };

export function AggregateFields({ form, problem, onEdit }: AggregateFieldsProps): JSX.Element {
  const list = useId();
  // The first keys of the prefix give the paths to offer. They are read when a field gets the focus.
  const [sampled, setSampled] = useState<string | null>(null);
  const paths = useLoaded(sampled === null ? null : (signal) => samplePaths(sampled, signal), [sampled]).value ?? [];
  const isWrong = (pointer: string): boolean => pathBelow(problem, pointer) !== null;
  return (
    <div class="aggregate-fields" onFocusIn={() => setSampled(form.prefix)}>
      <Rows
        title="Group by"
        noun="grouping"
        rows={form.groupBy}
        most={MAX_GROUPINGS}
        added={NEW_GROUPING}
        onChange={(groupBy) => onEdit({ groupBy })}
        render={({ path, by, size }, i, edit) => (
          <>
            <Input
              label={`Path of grouping ${i + 1}`}
              list={list}
              value={path}
              isInvalid={isWrong(`/groupBy/${i}`)}
              onInput={(text) => edit({ path: text })}
            />
            <Select
              label={`Kind of grouping ${i + 1}`}
              isBare
              value={by}
              options={GROUPINGS}
              onChange={(next) => edit({ by: next, size: FIRST_SIZES[next] })}
            />
            {by !== 'value' && (
              <Input
                label={`Size of grouping ${i + 1}`}
                value={size}
                isInvalid={isWrong(`/groupBy/${i}`)}
                onInput={(text) => edit({ size: text })}
              />
            )}
          </>
        )}
      />
      <Rows
        title="Compute"
        noun="computation"
        rows={form.compute}
        most={MAX_COMPUTATIONS}
        added={NEW_COMPUTATION}
        onChange={(compute) => onEdit({ compute })}
        render={(row, i, edit) => (
          <>
            <Input
              label={`Path of computation ${i + 1}`}
              list={list}
              value={row.path}
              isInvalid={isWrong(computationPointer(row))}
              onInput={(path) => edit({ path })}
            />
            <Select
              label={`Kind of computation ${i + 1}`}
              isBare
              value={row.operator}
              options={OPERATORS}
              onChange={(operator) => edit({ operator })}
            />
            {row.operator === 'quantile' && (
              <Input
                label={`Quantile of computation ${i + 1}`}
                value={row.q}
                isInvalid={isWrong(computationPointer(row))}
                onInput={(q) => edit({ q })}
              />
            )}
          </>
        )}
      />
      <datalist id={list}>
        {paths.map((path) => (
          <option key={path} value={path} />
        ))}
      </datalist>
    </div>
  );
}

export function GroupOrderFields({ form, problem, onEdit }: AggregateFieldsProps): JSX.Element {
  const columns = new Set(['count', ...computationsOf(form).keys(), ...form.groupBy.map(({ path }) => path)]);
  return (
    <>
      <Field
        label="Sort"
        value={form.groupSort}
        onInput={(groupSort) => onEdit({ groupSort })}
        placeholder="e.g. -count"
        suggestions={[...columns].flatMap((name) => [pathListText([`-${name}`]), pathListText([name])])}
        isInvalid={pathBelow(problem, '/sort') !== null}
      />
      <Field
        label="Limit"
        value={form.limit}
        onInput={(limit) => onEdit({ limit })}
        placeholder="all groups"
        isInvalid={pathBelow(problem, '/limit') !== null}
      />
    </>
  );
}

async function samplePaths(prefix: string, signal: AbortSignal): Promise<string[]> {
  const { items } = await readRange({ prefix, limit: SAMPLED_KEYS }, signal);
  return pathsIn(items.flatMap(({ text, contentType }) => (contentType === '' && text !== null ? [text] : [])));
}

interface RowsProps<T> {
  readonly title: string;
  readonly noun: string;
  readonly rows: readonly T[];
  readonly most: number;
  readonly added: T;
  readonly onChange: (rows: readonly T[]) => void;
  readonly render: (row: T, i: number, edit: (fields: Partial<T>) => void) => ComponentChildren;
}

function Rows<T>({ title, noun, rows, most, added, onChange, render }: RowsProps<T>): JSX.Element {
  const box = useRef<HTMLFieldSetElement>(null);
  /** Changes the rows, and moves the focus once they are drawn. */
  const change = (next: readonly T[], focused: string): void => {
    onChange(next);
    queueMicrotask(() => box.current?.querySelector<HTMLElement>(focused)?.focus());
  };
  return (
    <fieldset ref={box}>
      <legend>{title}</legend>
      {rows.map((row, i) => (
        <div key={i} class="aggregate-row">
          {render(row, i, (fields) => onChange(rows.with(i, { ...row, ...fields })))}
          <Button
            icon="close"
            label={`Remove ${noun} ${i + 1}`}
            onClick={() =>
              change(
                rows.filter((_, other) => other !== i),
                ':scope > button',
              )
            }
          />
        </div>
      ))}
      <Button
        kind="quiet"
        icon="plus"
        blocked={rows.length < most ? null : `An aggregate has at most ${most} ${noun}s`}
        onClick={() => change([...rows, added], '.aggregate-row:last-of-type input')}
      >
        Add a {noun}
      </Button>
    </fieldset>
  );
}

interface InputProps {
  readonly label: string;
  readonly value: string;
  readonly isInvalid: boolean;
  /** The id of the paths to offer. Without it, the field is for a number. */
  readonly list?: string;
  readonly onInput: (text: string) => void;
}

function Input({ label, value, isInvalid, list, onInput }: InputProps): JSX.Element {
  const attributes = {
    'aria-label': label,
    'aria-invalid': isInvalid || undefined,
    value,
    autocomplete: 'off',
    autocapitalize: 'off',
    spellcheck: false,
    onInput: (event: { currentTarget: HTMLInputElement }) => onInput(event.currentTarget.value),
  } as const;
  if (list === undefined) return <input {...attributes} class="short" inputMode="decimal" />;
  return <input {...attributes} list={list} placeholder="the whole value" />;
}
