import type { JSX } from 'preact';
import { Field, Select } from '../parts/fields.tsx';
import type { StartForm } from './feed-form.ts';

interface StartFieldsProps {
  readonly form: StartForm;
  /** A file sink does not support the initial state. */
  readonly isFiles: boolean;
  readonly onChange: (change: Partial<StartForm>) => void;
}

const WITHOUT_STATE = { now: 'With the next change', since: 'After a time or a revision' };
const STARTS = { ...WITHOUT_STATE, initial: 'With all keys as they are, then their changes' };

export function StartFields({ form, isFiles, onChange }: StartFieldsProps): JSX.Element {
  const options = (isFiles ? WITHOUT_STATE : STARTS) as typeof STARTS;
  return (
    <>
      <Select label="Begin" value={form.start} options={options} onChange={(start) => onChange({ start })} />
      {form.start === 'since' && (
        <Field
          label="Time or revision"
          value={form.since}
          onInput={(since) => onChange({ since })}
          placeholder="2026-12-26T04:00:00Z"
          hint="The nodes must still have the changes since then (see --history-window)."
        />
      )}
    </>
  );
}
