import type { JSX } from 'preact';
import { useEffect, useLayoutEffect, useState } from 'preact/hooks';
import { timeMsOf } from '../api/cluster-time.ts';
import { countDeletable, countKeys, deletePrefix } from '../api/keys.ts';
import { CodeButton } from '../code/code-button.tsx';
import { countSnippets, deletePrefixSnippets, rangeSnippets, watchSnippets } from '../code/snippets.ts';
import { Button } from '../parts/button.tsx';
import { Confirm } from '../parts/confirm.tsx';
import { Field, SegmentedControl } from '../parts/fields.tsx';
import { Icon } from '../parts/icons.tsx';
import { shortcuts } from '../parts/shortcuts.ts';
import { Failure } from '../parts/states.tsx';
import { showToast } from '../parts/toasts.tsx';
import { clockTime, count } from '../parts/text.ts';
import { addressOf, change } from '../state/address.ts';
import { useLoaded } from '../state/poll.ts';
import { useBlocked } from '../state/session.ts';
import { ExportDialog } from '../transfer/export-dialog.tsx';
import { ImportDialog } from '../transfer/import-dialog.tsx';
import type { Activity } from './activity.ts';
import { KeyTable } from './key-table.tsx';
import { NewKeyDialog } from './new-key-dialog.tsx';
import { PathLinks } from './path-links.tsx';
import { RestoreDialog } from './restore-dialog.tsx';
import { Tail } from './tail.tsx';
import { LARGE_GROUP_KEYS, refreshTree } from './tree.ts';

interface PrefixPaneProps {
  readonly prefix: string;
  readonly at: number | undefined;
  readonly tab: string | undefined;
  readonly activity: Activity;
}

export function PrefixPane({ prefix, at, tab, activity }: PrefixPaneProps): JSX.Element {
  const [dialog, setDialog] = useState<'delete' | 'export' | 'import' | 'new' | 'restore' | null>(null);
  const [number, setNumber] = useState<number | null>(null);
  const [version, setVersion] = useState(0);
  const [recounts, setRecounts] = useState(0);
  const blocked = useBlocked('write', { prefix });
  const unreadable = useBlocked('read', { prefix });
  const isLive = tab === 'live' && at === undefined;
  const close = (): void => setDialog(null);
  const readAgain = (): void => {
    setVersion((last) => last + 1);
    void refreshTree();
  };

  useEffect(() => setNumber(null), [at]);
  useLayoutEffect(() => setDialog((open) => (open === 'restore' ? null : open)), [at]);
  useEffect(() => {
    const stopped = new AbortController();
    countKeys(prefix, at, stopped.signal).then(setNumber, () => {
      // The table below says what is wrong.
    });
    return () => stopped.abort();
  }, [prefix, at, version, isLive, recounts]);
  useEffect(() => shortcuts({ l: () => change({ tab: isLive ? undefined : 'live' }) }), [isLive]);

  const exportButton = (
    <Button icon="save" label="Export these keys to a file" blocked={unreadable} onClick={() => setDialog('export')} />
  );
  return (
    <section class="pane" aria-label={prefix === '' ? 'All keys' : `Keys with the prefix ${prefix}`}>
      <header class="pane-head">
        <div class="pane-title">
          <PathLinks text={prefix} />
          <span class="count">{number === null ? '' : count(number, 'key')}</span>
        </div>
        <div class="actions">
          <a
            class="button quiet"
            href={addressOf({ view: 'query', prefix, ...(at !== undefined && { at }) })}
            aria-label="Query these keys"
          >
            <Icon name="search" />
            Query
          </a>
          {at === undefined ? (
            <>
              <SegmentedControl
                label="What to show"
                value={isLive ? 'live' : 'keys'}
                options={{ keys: 'Keys', live: 'Live' }}
                onChange={(next) => change({ tab: next === 'live' ? next : undefined })}
              />
              <Button
                icon="upload"
                label="Import keys from a file"
                blocked={blocked}
                onClick={() => setDialog('import')}
              />
              {exportButton}
              <Button
                icon="trash"
                label="Delete all these keys"
                blocked={blocked}
                onClick={() => setDialog('delete')}
              />
            </>
          ) : (
            <>
              <Button kind="primary" icon="restore" blocked={blocked} onClick={() => setDialog('restore')}>
                Restore all
              </Button>
              {exportButton}
            </>
          )}
          <CodeButton
            actions={() => [
              [at === undefined ? 'Read all keys' : 'Read all keys as they were', rangeSnippets({ prefix, at })],
              ['Count them', countSnippets(prefix, at)],
              ['Follow changes', watchSnippets({ prefix })],
              ['Delete them all', deletePrefixSnippets(prefix)],
            ]}
          />
        </div>
      </header>
      <div class="pane-body">
        {isLive ? (
          <Tail prefix={prefix} />
        ) : (
          <KeyTable
            prefix={prefix}
            at={at}
            activity={activity}
            version={version}
            onRefresh={() => {
              if (number !== null && number < LARGE_GROUP_KEYS) setRecounts(recounts + 1);
            }}
            onNewKey={() => setDialog('new')}
          />
        )}
      </div>

      {dialog === 'export' && <ExportDialog prefix={prefix} at={at} onClose={close} />}
      {dialog === 'import' && <ImportDialog prefix={prefix} onClose={close} onWritten={readAgain} />}
      {dialog === 'new' && <NewKeyDialog prefix={prefix} onClose={close} />}
      {dialog === 'restore' && at !== undefined && <RestoreDialog prefix={prefix} at={at} onClose={close} />}
      {dialog === 'delete' && <DeleteDialog prefix={prefix} onClose={close} onDeleted={readAgain} />}
    </section>
  );
}

interface DeleteDialogProps {
  readonly prefix: string;
  readonly onClose: () => void;
  readonly onDeleted: () => void;
}

/** Deletes only what was there when it was counted. */
function DeleteDialog({ prefix, onClose, onDeleted }: DeleteDialogProps): JSX.Element {
  const { value: found, error } = useLoaded(() => countDeletable(prefix), [prefix]);
  const [deleted, setDeleted] = useState(0);
  const [typed, setTyped] = useState('');

  const wanted = prefix === '' ? 'all keys' : prefix;
  const whyNotDeleted = (): string | null => {
    if (error !== null) return 'The keys could not be counted';
    if (found === null) return 'Counting the keys';
    return typed === wanted ? null : `Type "${wanted}" first`;
  };
  return (
    <Confirm
      title={prefix === '' ? 'Delete every key' : `Delete all keys with the prefix ${prefix}`}
      action={found === null ? 'Delete' : `Delete ${count(found.deleted, 'key')}`}
      isDangerous
      blocked={whyNotDeleted()}
      snippets={deletePrefixSnippets(prefix)}
      onClose={onClose}
      onConfirm={async () => {
        if (found === null) return;
        const total = await deletePrefix(prefix, found.revision, setDeleted);
        onDeleted();
        showToast(`Deleted ${count(total, 'key')}`, {
          label: 'See them as they were',
          run: () => change({ view: 'data', at: found.revision, prefix, key: undefined }),
        });
      }}
    >
      {error !== null ? (
        <Failure error={error} isSmall />
      ) : found === null ? (
        <p>Counting the keys…</p>
      ) : (
        <p>
          This deletes <strong>{count(found.deleted, 'key')}</strong>, as they were at{' '}
          {clockTime(timeMsOf(found.revision))}. Keys that are written after that stay. You can restore deleted keys
          with the time slider while the nodes keep their history (10 minutes by default).
        </p>
      )}
      <Field
        label={
          <>
            To continue, type <code>{wanted}</code>
          </>
        }
        value={typed}
        onInput={setTyped}
      />
      {deleted > 0 && <p role="status">{count(deleted, 'key')} deleted</p>}
    </Confirm>
  );
}
