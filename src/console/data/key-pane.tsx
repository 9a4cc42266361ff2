import type { JSX } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { query } from '../../client/management/calls.ts';
import { timeMsOf } from '../api/cluster-time.ts';
import { deleteKey, areEqualValues, keyPath, readKey, type Stored } from '../api/keys.ts';
import { violationsOf } from '../api/schemas.ts';
import { CopyButton } from '../code/code-block.tsx';
import { CodeButton, type Action } from '../code/code-button.tsx';
import {
  deleteSnippets,
  expirySnippets,
  getSnippets,
  historySnippets,
  putSnippets,
  restoreSnippets,
  watchSnippets,
} from '../code/snippets.ts';
import { Conflict } from '../json/conflict.tsx';
import { Diff } from '../json/diff.tsx';
import { Editor } from '../json/editor.tsx';
import { Button } from '../parts/button.tsx';
import { Empty, Failure, Loading } from '../parts/states.tsx';
import { showToast, showError } from '../parts/toasts.tsx';
import { ago, bytes, clockTime, duration } from '../parts/text.ts';
import { shortcuts } from '../parts/shortcuts.ts';
import { changeIfStillAt, route } from '../state/address.ts';
import { useBlocked } from '../state/session.ts';
import type { Activity } from './activity.ts';
import { ExpiryDialog } from './expiry-dialog.tsx';
import {
  beginKey,
  expiredAfterSeconds,
  isPastExpiry,
  keyToFocus,
  OpenKey,
  restoreKey,
  secondsLeft,
  ttlOf,
  type Draft,
  type Replacement,
} from './open-key.ts';
import { PathLinks } from './path-links.tsx';
import { refreshTree } from './tree.ts';
import { useNow } from '../state/use-now.ts';

interface KeyPaneProps {
  readonly name: string;
  readonly at: number | undefined;
  readonly activity: Activity;
}

interface PartProps {
  readonly open: OpenKey;
  /** Why the user may not write the key, or null. */
  readonly blocked: string | null;
}

interface PresentProps extends PartProps {
  /** The current value as "Compare with now" has last shown it. It is not loaded until then. */
  readonly present: OpenKey;
}

export function KeyPane({ name, at: wantedAt, activity }: KeyPaneProps): JSX.Element {
  const next = useMemo(() => new OpenKey(name, wantedAt), [name, wantedAt]);
  // The previous version stays visible until the next one has loaded, so that the slider causes no flicker.
  const [open, setOpen] = useState(next);
  const [isExpiryOpen, setExpiryOpen] = useState(false);
  const [isCompared, setCompared] = useState(false);
  const blocked = useBlocked('write', { key: name });
  useEffect(() => {
    void next.load().then(() => setOpen((last) => (next.isClosed ? last : next)));
    return () => next.close();
  }, [next]);

  const newest = activity.marks.value.at(-1);
  useEffect(() => {
    if (newest !== undefined) open.heardOf(newest.revision);
  }, [open, newest, open.isSaving.value]);

  const isLive = activity.isLive.value;
  useEffect(() => {
    // After a long pause the watch does not tell what has changed meanwhile.
    if (isLive && open.state.peek() !== 'loading') void open.load();
  }, [isLive]);

  useEffect(() => shortcuts({ 'mod+s': () => void save(open).catch(showError) }), [open]);

  const stored = open.stored.value;
  const isPast = open.at !== undefined;
  const present = useMemo(() => new OpenKey(name, undefined), [name, isPast]);
  useEffect(() => () => present.close(), [present]);

  return (
    <section class="pane" aria-label={`Key ${name}`}>
      <header class="pane-head">
        <div class="pane-title">
          <PathLinks text={name} />
          <CopyButton text={name} label="Copy the key" />
        </div>
        <div class="actions" onClickCapture={ignoreSecondClick}>
          {isPast && (
            <Button isPressed={isCompared} onClick={() => setCompared(!isCompared)}>
              Compare with now
            </Button>
          )}
          <WriteButtons open={open} present={present} blocked={blocked} />
          <CodeButton actions={() => actionsOf(open)} />
        </div>
      </header>

      {stored !== null && <Facts stored={stored} open={open} blocked={blocked} onExpiry={() => setExpiryOpen(true)} />}
      {open.isConflict.value && (
        <Conflict
          noun="key"
          theirs={stored && { text: stored.text ?? `(${summary(stored)})` }}
          expiredAfterSeconds={stored === null ? expiredAfterSeconds(open.draft.value?.base ?? null) : null}
          mine={open.draft.value?.text ?? null}
          isJson={open.isJson.value && open.problem.value === null}
          onDiscard={() => open.discard()}
          onKeep={() => open.keepMine()}
        />
      )}
      {open.saveError.value !== null && <Failure error={open.saveError.value} isSmall />}

      <div class="pane-body">
        <Body open={open} present={present} blocked={blocked} isCompared={isCompared} />
      </div>

      {isExpiryOpen && stored !== null && (
        <ExpiryDialog
          name={name}
          expiresAtMs={stored.expiresAtMs}
          onChanged={() => void open.load()}
          onClose={() => setExpiryOpen(false)}
        />
      )}
    </section>
  );
}

/** The first click of a double click changes the buttons, so the second click would land on another one. */
function ignoreSecondClick(event: MouseEvent): void {
  if (event.detail > 1) event.stopPropagation();
}

function WriteButtons({ open, present, blocked }: PresentProps): JSX.Element {
  const { at } = open;
  const isStored = open.stored.value !== null;
  const hasDraft = open.draft.value !== undefined;
  if (at !== undefined) {
    const whyNotRestored = open.state.value === 'ready' ? blocked : 'The past value has not been loaded';
    const onClick = (): void => void restore(open, at, present).catch(showError);
    return (
      <Button kind={isStored ? 'primary' : 'plain'} icon="restore" blocked={whyNotRestored} onClick={onClick}>
        {isStored ? 'Restore' : 'Delete it again'}
      </Button>
    );
  }
  const onSave = (): void => void save(open).catch(showError);
  const onDelete = (): void => void remove(open).catch(showError);
  const whyNot = blocked ?? whyNotSaved(open);
  return (
    <>
      {hasDraft && <Button onClick={() => open.discard()}>Discard</Button>}
      {(isStored || hasDraft) && (
        <Button kind="primary" title="Save (Ctrl S)" isBusy={open.isSaving.value} blocked={whyNot} onClick={onSave}>
          {isStored ? 'Save' : 'Create'}
        </Button>
      )}
      {isStored && <Button icon="trash" label="Delete this key" blocked={blocked} onClick={onDelete} />}
    </>
  );
}

function Body({ open, present, blocked, isCompared }: PresentProps & { readonly isCompared: boolean }): JSX.Element {
  const { key: name, at } = open;
  const stored = open.stored.value;
  const isPast = at !== undefined;
  if (open.state.value === 'loading') return <Loading what={`the value of ${name}`} />;
  if (open.state.value === 'failed') return <Failure error={open.error.value} onRetry={() => void open.load()} />;
  if (isPast && isCompared) return <Comparison present={present} then={stored} />;
  if (stored === null && open.draft.value === undefined) {
    return isPast ? (
      <Empty icon="key" title="There was no such key at this moment">
        <p>Move the time slider to find when the key existed.</p>
      </Empty>
    ) : (
      <Empty icon="key" title="There is no such key">
        <p>It may have been deleted or have expired. The time line below shows what has happened to it.</p>
        <Button kind="primary" icon="plus" blocked={blocked} onClick={() => beginKey(name)}>
          Create it
        </Button>
      </Empty>
    );
  }
  if (stored !== null && stored.text === null) return <Bytes name={name} stored={stored} at={at} />;
  return (
    <Editor
      text={open.text}
      isJson={open.isJson.value}
      isReadOnly={isPast || blocked !== null}
      label={`Value of ${name}`}
      violations={violationsOf(open.saveError.value)}
      onChange={(text) => open.edit(text)}
      onFocused={!isPast && keyToFocus.value === name ? () => (keyToFocus.value = null) : undefined}
    />
  );
}

function sayUndoable(open: OpenKey, text: string, change: Replacement, discarded?: Draft): void {
  showToast(text, {
    label: 'Undo',
    async run() {
      await restoreKey(open.key, change.replaced, change.revision);
      void refreshTree();
      await open.load();
      if (discarded !== undefined) open.bringBack(discarded);
    },
  });
}

async function save(open: OpenKey): Promise<void> {
  const saved = await open.save();
  if (saved === undefined) return;
  if (saved.replaced === null) void refreshTree();
  sayUndoable(open, saved.replaced === null ? `Created ${open.key}` : 'Saved', saved);
}

async function remove(open: OpenKey): Promise<void> {
  const stored = open.stored.peek();
  if (stored === null) return;
  try {
    await deleteKey(open.key, stored.revision);
  } catch (error) {
    void open.load();
    throw error;
  }
  const discarded = open.draft.peek();
  open.discard();
  void open.load();
  void refreshTree();
  sayUndoable(open, `Deleted ${open.key}`, { replaced: stored, revision: 0 }, discarded);
}

async function restore(open: OpenKey, at: number, present: OpenKey): Promise<void> {
  const start = route.peek();
  const wasCompared = present.state.peek() === 'ready';
  const replaced = wasCompared ? present.stored.peek() : await readKey(open.key);
  const revision = await restoreKey(open.key, open.stored.peek(), replaced?.revision ?? 0, at).finally(() => {
    if (wasCompared) void present.load();
  });
  const restored = { replaced, revision };
  void refreshTree();
  changeIfStillAt(start, { at: undefined });
  sayUndoable(open, `Restored ${open.key} to its state at ${clockTime(timeMsOf(at))}`, restored);
}

function whyNotSaved(open: OpenKey): string | null {
  if (open.draft.value === undefined) return 'Nothing has changed';
  if (open.problem.value !== null) return `This is not valid JSON: ${open.problem.value.message}`;
  return open.isConflict.value ? 'Someone else changed this value. Resolve the conflict before saving.' : null;
}

function actionsOf(open: OpenKey): Action[] {
  const { key: name, at } = open;
  const { value: stored } = open.stored;
  const draft = open.draft.value;
  const base = draft === undefined ? stored : draft.base;
  const ttlSeconds = draft === undefined ? secondsLeft(stored) : ttlOf(draft);
  const ttl = ttlSeconds === null ? null : Math.ceil(ttlSeconds);
  if (at !== undefined) {
    // The page does not restore what has expired either.
    const isThere = stored !== null && !isPastExpiry(stored);
    return [
      ['Read the value as it was', getSnippets(name, at)],
      ...(isThere ? [['Restore it', restoreSnippets(name, at, stored.contentType, ttl)] as const] : []),
      ['List all versions', historySnippets(name)],
    ];
  }
  const save = base === null ? 'Create' : 'Save, if nobody has changed it';
  const isJson = open.isJson.value && open.problem.value === null;
  return [
    ['Read', getSnippets(name, undefined)],
    ...(isJson ? [[save, putSnippets(name, open.text.value || '{}', base?.revision ?? 0, ttl)] as const] : []),
    ['Expire in an hour', expirySnippets(name, 3600)],
    ['Delete', deleteSnippets(name)],
    ['List all versions', historySnippets(name)],
    ['Follow changes', watchSnippets({ key: name })],
  ];
}

interface FactsProps extends PartProps {
  readonly stored: Stored;
  readonly onExpiry: () => void;
}

function Facts({ open, stored, blocked, onExpiry }: FactsProps): JSX.Element {
  const updates = open.updates.value;
  const now = useNow();
  const changedAt = timeMsOf(stored.revision);
  const { expiresAtMs } = stored;
  const expiry =
    expiresAtMs === null
      ? 'Never expires'
      : expiresAtMs <= now
        ? 'Expired'
        : `Expires in ${duration(expiresAtMs - now)}`;
  return (
    <dl class="facts">
      <div key={updates} class={updates > 0 ? 'updated' : ''}>
        <dt>Changed</dt>
        <dd title={new Date(changedAt).toISOString()}>{ago(changedAt, now)}</dd>
      </div>
      <div>
        <dt>Size</dt>
        <dd>{bytes(stored.bytes.length)}</dd>
      </div>
      <div>
        <dt>Type</dt>
        <dd>{stored.contentType === '' ? 'JSON' : stored.contentType}</dd>
      </div>
      <div>
        <dt>Revision</dt>
        <dd class="mono">{stored.revision}</dd>
      </div>
      <div>
        <dt>Expiry</dt>
        <dd>
          {open.at !== undefined || blocked !== null ? (
            expiry
          ) : (
            <button type="button" class="link" onClick={onExpiry}>
              {expiry}
            </button>
          )}
        </dd>
      </div>
    </dl>
  );
}

function Comparison({ present, then }: { readonly present: OpenKey; readonly then: Stored | null }): JSX.Element {
  useEffect(() => void present.load(), [present]);
  if (present.state.value === 'loading') return <Loading what="the present value" />;
  if (present.state.value === 'failed')
    return <Failure error={present.error.value} onRetry={() => void present.load()} />;
  const now = present.stored.value;
  const differsOnlyInType = then?.text === now?.text && then?.contentType !== now?.contentType;
  if (then?.text === null || now?.text === null || differsOnlyInType) {
    const isSame = then !== null && now !== null && areEqualValues(then, now);
    const difference = `The values differ. Then: ${summary(then)}. Now: ${summary(now)}.`;
    return <p class="note">{isSame ? 'Both values are the same.' : difference}</p>;
  }
  const isJson = (then?.contentType ?? '') === '' && (now?.contentType ?? '') === '';
  return (
    <Diff before={then?.text ?? null} after={now?.text ?? null} isJson={isJson} label="What has changed since then" />
  );
}

function summary(stored: Stored | null): string {
  return stored === null ? 'no value' : `${bytes(stored.bytes.length)} of ${stored.contentType || 'JSON'}`;
}

function Bytes({ name, stored, at }: Omit<KeyPaneProps, 'activity'> & { readonly stored: Stored }): JSX.Element {
  const address = keyPath(name) + query({ raw: true, at });
  const isImage = /^image\/(?!svg)/.test(stored.contentType);
  return (
    <div class="bytes">
      {isImage ? <img src={address} alt={`The value of ${name}`} /> : <p>{summary(stored)}</p>}
      <a class="button plain" href={address} download={name.split(/[/:]/).at(-1)}>
        Download
      </a>
    </div>
  );
}
