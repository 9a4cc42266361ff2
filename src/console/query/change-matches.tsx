import type { JSX } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import type { FilteredWriteResult } from '../../base/filtered-write-json.ts';
import { changedText } from '../../client/management/filtered-write-totals.ts';
import { fromRelaxedJson } from '../../encoding/text/relaxed-json.ts';
import { writeByFilter } from '../api/filtered-write.ts';
import { syntaxProblem } from '../json/syntax.ts';
import { Button } from '../parts/button.tsx';
import { Confirm } from '../parts/confirm.tsx';
import { Field } from '../parts/fields.tsx';
import { Failure } from '../parts/states.tsx';
import { count } from '../parts/text.ts';
import { showToast, showError } from '../parts/toasts.tsx';
import { useLoaded } from '../state/poll.ts';
import { useBlocked } from '../state/session.ts';
import type { QueryForm } from './query-form.ts';

/** `member` is the member of the request that holds the change. */
const ACTIONS = {
  Patch: {
    member: 'patch',
    label: 'Merge patch or JSON patch',
    missing: 'Type a patch in JSON first',
    done: 'Patched',
  },
  Update: {
    member: 'update',
    label: 'Operators, such as {$inc: {total: 1}}',
    missing: 'Type an update in JSON first',
    done: 'Updated',
  },
  Delete: { member: null, label: 'To continue, type "delete"', missing: 'Type "delete" first', done: 'Deleted' },
} as const;

interface ChangeProps {
  /** The query whose results are shown. */
  readonly form: QueryForm;
  readonly onChanged: () => void;
}

interface DialogProps extends ChangeProps {
  readonly action: keyof typeof ACTIONS;
  readonly onClose: () => void;
}

/** The buttons that patch, update or delete all keys that a query matches. */
export function ChangeMatches({ form, onChanged }: ChangeProps): JSX.Element {
  const [action, setAction] = useState<DialogProps['action'] | null>(null);
  const unwritable = useBlocked('write', { prefix: form.prefix });
  const blocked = unwritable ?? (/^[\s{}]*$/.test(form.filter) ? 'Run a query with a filter first' : null);
  return (
    <>
      <Button blocked={blocked} onClick={() => setAction('Patch')}>
        Patch…
      </Button>
      <Button blocked={blocked} onClick={() => setAction('Update')}>
        Update…
      </Button>
      <Button blocked={blocked} onClick={() => setAction('Delete')}>
        Delete…
      </Button>
      {action !== null && (
        <ChangeDialog form={form} action={action} onChanged={onChanged} onClose={() => setAction(null)} />
      )}
    </>
  );
}

function ChangeDialog({ form, action, onChanged, onClose }: DialogProps): JSX.Element {
  const { member, label, missing, done } = ACTIONS[action];
  const stop = useMemo(() => new AbortController(), []);
  useEffect(() => () => stop.abort(), []);
  const { prefix, filter, timeout } = form;
  const selection = { prefix, filter: fromRelaxedJson(filter).json, timeout, signal: stop.signal };
  const { value: found, error } = useLoaded(() => writeByFilter({ ...selection, dryRun: true }), [form]);
  const [typed, setTyped] = useState('');
  const { json } = fromRelaxedJson(typed);
  const [progress, setProgress] = useState<FilteredWriteResult | null>(null);
  const whyBlocked = (): string | null => {
    if (found === null) return error === null ? 'Counting the keys' : 'The keys could not be counted';
    const isReady = member === null ? typed === 'delete' : syntaxProblem(json) === null;
    return isReady ? null : missing;
  };
  const run = async (): Promise<void> => {
    if (found === null || whyBlocked() !== null) return;
    // With the revision of the count, a second attempt after an error changes no key twice.
    const request = { ...selection, ifUnchangedSince: found.revision, ...(member && { change: { member, json } }) };
    report(done, await writeByFilter(request, setProgress));
    onChanged();
  };
  return (
    <Confirm
      title={`${action} all matching keys`}
      action={found === null ? action : `${action} ${count(found.matched, 'key')}`}
      isDangerous
      blocked={whyBlocked()}
      onClose={onClose}
      onConfirm={run}
    >
      {error !== null && <Failure error={error} isSmall />}
      <p>
        This changes the keys with the prefix <code>{JSON.stringify(prefix)}</code> that match <code>{filter}</code>.
        Keys that are written after this dialog opened are skipped. If you cancel, the changes so far remain.
      </p>
      <Field label={label} value={typed} onInput={setTyped} />
      {progress !== null && <p role="status">Keys changed: {changedText(progress)}</p>}
    </Confirm>
  );
}

function report(
  verb: string,
  { changed, skipped, failed, failures: [first], mayHaveChangedMore }: FilteredWriteResult,
): void {
  const summary = `${verb} ${mayHaveChangedMore ? 'at least ' : ''}${count(changed, 'key')}${skipped > 0 ? `, skipped ${count(skipped, 'key')}` : ''}`;
  if (first === undefined) showToast(summary);
  else showError(new Error(`${summary}. ${count(failed, 'key')} failed, such as ${first.key}: ${first.message}`));
}
