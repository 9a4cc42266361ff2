import type { JSX, TargetedEvent } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { clusterNow } from '../api/cluster-time.ts';
import { ApiError } from '../api/request.ts';
import { isUnknownOutcome } from '../api/write-once.ts';
import { Confirm } from '../parts/confirm.tsx';
import { Failure } from '../parts/states.tsx';
import { count, visible } from '../parts/text.ts';
import { showToast } from '../parts/toasts.tsx';
import { useBlocked } from '../state/session.ts';
import { FileError, MAX_FILE_BYTES } from './file-text.ts';
import { ConsoleLocks } from './import-locks.ts';
import { planImport, type ImportPlan } from './import-plan.ts';
import { ImportWriter } from './import-writer.ts';

interface ImportDialogProps {
  readonly prefix: string;
  readonly onClose: () => void;
  /** Is called if any key was written, even if the import did not finish. */
  readonly onWritten: () => void;
}

type Check = { readonly share: number } | { readonly plan: ImportPlan } | { readonly error: unknown };

/** Closing it stops the import. */
export function ImportDialog({ prefix, onClose, onWritten }: ImportDialogProps): JSX.Element {
  const [file, setFile] = useState<File | null>(null);
  const [isPrepended, setPrepended] = useState(false);
  const [progress, setProgress] = useState<{ written: number; isRunning: boolean; doubt?: string } | null>(null);
  const check = useCheck(file, prefix, isPrepended);
  const mayNot = useBlocked('write', { prefix });
  const closed = useMemo(() => new AbortController(), []);
  useEffect(() => () => closed.abort(), [closed]);
  const isRunning = progress?.isRunning === true;
  useEffect(() => {
    if (!isRunning) return;
    const ask = (event: Event): void => event.preventDefault();
    addEventListener('beforeunload', ask);
    return () => removeEventListener('beforeunload', ask);
  }, [isRunning]);

  const plan = check !== null && 'plan' in check ? check.plan : null;
  // Choosing the same file again fires `cancel`, although its content may be new. That event would close the dialog.
  const choose = (event: TargetedEvent<HTMLInputElement>): void => {
    event.stopPropagation();
    const chosen = event.currentTarget.files?.[0] ?? null;
    if (chosen !== file) setProgress(null);
    setFile(chosen);
  };
  const run = async (): Promise<void> => {
    if (file === null || plan === null) return;
    setProgress({ written: 0, isRunning: true });
    const writer = new ImportWriter((written) => setProgress({ written, isRunning: true }), closed.signal);
    let doubt = '';
    try {
      await writer.write(file, { prefix, isPrepended }, plan.expiringKeys);
      showToast(`Imported ${count(writer.written, 'key')}`);
    } catch (error) {
      if (isUnknownOutcome(error)) doubt = '. It is unknown whether more were written.';
      if (!closed.signal.aborted) throw error;
      showToast(`The import was stopped after ${count(writer.written, 'key')}${doubt}`);
    } finally {
      setProgress({ written: writer.written, isRunning: false, doubt });
      onWritten();
    }
  };
  return (
    <Confirm
      title={prefix === '' ? 'Import keys' : `Import keys into ${prefix}`}
      action={plan === null ? 'Import' : `Import ${count(plan.keys, 'key')}`}
      blocked={mayNot ?? whyNotReady(check)}
      onClose={onClose}
      onConfirm={run}
    >
      <p>
        The file is an export, or JSON: lines of <code>{'{"key", "value"}'}</code>, an array of them, or an object of
        keys. It may be compressed with gzip, and has at most {MAX_FILE_BYTES >> 20} MiB unpacked. For larger files and
        other formats, such as CSV, use <code>cairn import</code>.
      </p>
      <label class="field">
        <span>File</span>
        <input type="file" disabled={isRunning} onChange={choose} onCancel={choose} />
      </label>
      {prefix !== '' && (
        <label class="choice">
          <input
            type="checkbox"
            checked={isPrepended}
            disabled={isRunning}
            onChange={(event) => {
              setProgress(null);
              setPrepended(event.currentTarget.checked);
            }}
          />
          <span>
            Put <code>{visible(prefix)}</code> in front of each key
          </span>
        </label>
      )}
      {check !== null && 'share' in check && <Progress text="Checking the file…" share={check.share} />}
      {check !== null && 'error' in check && <Failure error={check.error} isSmall />}
      {plan !== null && <Preview plan={plan} prefix={prefix} />}
      {plan !== null && progress !== null && (
        <Progress
          text={`${progress.written.toLocaleString('en')} of ${count(plan.keys, 'key')} written${progress.doubt ?? ''}`}
          share={progress.written / plan.keys}
        />
      )}
    </Confirm>
  );
}

/** Null without a file. */
function useCheck(file: File | null, prefix: string, isPrepended: boolean): Check | null {
  // A result is tied to its inputs, so that the plan of an earlier file is never shown for a new file.
  const stopped = useMemo(() => new AbortController(), [file, prefix, isPrepended]);
  const [last, setLast] = useState<{ of: AbortController; check: Check } | null>(null);
  useEffect(() => {
    if (file === null) return;
    const show = (check: Check): void => void (stopped.signal.aborted || setLast({ of: stopped, check }));
    const end = (check: Check): void => {
      show(check);
      // A part of the file that was read ahead must not bring the progress back.
      stopped.abort();
    };
    const onRead = (share: number): void => show({ share });
    planImport(file, { prefix, isPrepended }, new ConsoleLocks(), clusterNow(), onRead, stopped.signal).then(
      (plan) => end({ plan }),
      (error: unknown) => end({ error: error instanceof FileError ? refusalOf(error) : error }),
    );
    return () => stopped.abort();
  }, [stopped]);
  if (file === null) return null;
  return last?.of === stopped ? last.check : { share: 0 };
}

function refusalOf({ message }: FileError): ApiError {
  return new ApiError(0, 'invalid_file', message, { title: 'Nothing was imported.' });
}

function whyNotReady(check: Check | null): string | null {
  if (check === null) return 'Choose a file first';
  if ('share' in check) return 'Checking the file';
  if ('error' in check) return "This file can't be imported";
  return check.plan.keys === 0 ? 'There is no key to write' : null;
}

function Progress({ text, share }: { readonly text: string; readonly share: number }): JSX.Element {
  return (
    <label class="field">
      <span>{text}</span>
      <progress value={share} />
    </label>
  );
}

function Preview({ plan, prefix }: { readonly plan: ImportPlan; readonly prefix: string }): JSX.Element {
  const { keys, outside, expired, reserved, locks, firstLocks, doubtful, firstDoubtful, wrapped, first } = plan;
  return (
    <>
      <p role="status">
        This writes <strong>{count(keys, 'key')}</strong>.
        {keys > 0 &&
          ' Existing keys are overwritten with the values in the file. Keys that are not in the file stay unchanged.'}
        {expired > 0 && ` Left out: ${count(expired, 'key that has', 'keys that have')} expired.`}
      </p>
      {outside > 0 && (
        <p class="warning">
          Left out: {count(outside, 'key')} without the prefix <code>{visible(prefix)}</code>. To keep their names,
          import the file in “All keys”.
        </p>
      )}
      {reserved > 0 && (
        <p class="warning">
          Left out: {count(reserved, 'key')} with the state and the leases of an etcd keyspace. Run{' '}
          <code>cairn etcd enable</code> before the import, or the keys under <code>{'{etcd}'}</code> become ordinary
          keys.
        </p>
      )}
      {locks > 0 && (
        <p class="warning">
          Left out: {count(locks, 'key')} of locks or elections, which belong to running programs:{' '}
          <code>{firstLocks.map((key) => visible(key)).join(', ')}</code>
          {locks > firstLocks.length && ', …'}
        </p>
      )}
      {doubtful > 0 && (
        <p class="warning">
          Written without a lease: {count(doubtful, 'key')} named like locks. Delete them if they are locks, because
          they never expire: <code>{firstDoubtful.map((key) => visible(key)).join(', ')}</code>
          {doubtful > firstDoubtful.length && ', …'}
        </p>
      )}
      {wrapped > 0 && (
        <p class="warning">
          {count(wrapped, 'value contains', 'values contain')} MongoDB's types, such as <code>$date</code>, which
          filters and sums treat as objects. To store plain strings and numbers, use{' '}
          <code>cairn import --extended-json unwrap</code>.
        </p>
      )}
      {keys > 0 && (
        <ul class="differences imported" tabIndex={0} aria-label="What will be written">
          {first.map(({ key, preview }, i) => (
            <li key={i}>
              {visible(key)} <span class="preview">{preview}</span>
            </li>
          ))}
          {keys > first.length && <li>and {count(keys - first.length, 'more', 'more')}</li>}
        </ul>
      )}
    </>
  );
}
