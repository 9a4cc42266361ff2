import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import * as calls from '../../client/management/calls.ts';
import type { Feed } from '../api/feeds.ts';
import { clusterNow, timeMsOf } from '../api/cluster-time.ts';
import { send } from '../api/request.ts';
import { deleteFeedSnippets, resumeFeedSnippets, skipBatchSnippets } from '../code/admin-snippets.ts';
import { Confirm } from '../parts/confirm.tsx';
import { clockTime } from '../parts/text.ts';
import { showToast } from '../parts/toasts.tsx';
import { feedStartOf, whyNoStart, type StartForm } from './feed-form.ts';
import { batchSummary } from './feed-row.tsx';
import { StartFields } from './start-fields.tsx';

interface FeedDialogProps {
  readonly feed: Feed;
  readonly onChanged: () => void;
  readonly onClose: () => void;
}

export function ReplayDialog({ feed, onChanged, onClose }: FeedDialogProps): JSX.Element {
  const { name, revision, lagSeconds, state } = feed;
  const isFiles = feed.sink.type === 'files';
  const [form, setForm] = useState<StartForm>({
    start: state === 'lost' && !isFiles ? 'initial' : 'since',
    since: '',
  });
  // The clock of this machine may be ahead of the cluster's, which refuses a time in its future.
  const nowMs = revision === 0 ? clusterNow() : timeMsOf(revision) + lagSeconds * 1000;
  const start = form.start === 'now' ? { since: new Date(nowMs).toISOString() } : feedStartOf(form);
  const blocked = whyNoStart(form);
  return (
    <Confirm
      title={`Replay the feed ${name}`}
      action={form.start === 'now' ? 'Skip to the present' : 'Replay'}
      isDangerous
      blocked={blocked}
      {...(blocked === null && { snippets: resumeFeedSnippets(name, start) })}
      onClose={onClose}
      onConfirm={async () => {
        await send(calls.resumeFeed(name, start));
        onChanged();
        showToast(`The feed ${name} has restarted from the point that you chose`);
      }}
    >
      <p>
        {revision > 0 && `The sink has all changes up to ${clockTime(timeMsOf(revision))}. `}
        If you choose a start before the feed's current position, changes are sent again. If you choose a later start,
        the changes in between are never delivered.
      </p>
      <StartFields form={form} isFiles={isFiles} onChange={(change) => setForm((last) => ({ ...last, ...change }))} />
    </Confirm>
  );
}

export function SkipDialog({ feed: { name, failedBatch }, onChanged, onClose }: FeedDialogProps): JSX.Element {
  // The list is refreshed while the dialog is open, and the user confirms the batch that was shown first.
  const [batch] = useState(failedBatch!);
  return (
    <Confirm
      title={`Skip a batch of the feed ${name}`}
      action="Skip"
      isDangerous
      snippets={skipBatchSnippets(name, batch.id)}
      onClose={onClose}
      onConfirm={async () => {
        await send(calls.skipBatch(name, batch.id));
        onChanged();
        showToast(`The feed ${name} has skipped the batch`);
      }}
    >
      <p>{batchSummary(batch)}</p>
      <p>The feed discards this batch, and continues with the next change.</p>
    </Confirm>
  );
}

export function DeleteFeedDialog({ feed: { name }, onChanged, onClose }: FeedDialogProps): JSX.Element {
  return (
    <Confirm
      title={`Delete the feed ${name}`}
      action="Delete"
      isDangerous
      snippets={deleteFeedSnippets(name)}
      onClose={onClose}
      onConfirm={async () => {
        await send(calls.deleteFeed(name));
        onChanged();
        showToast(`Deleted the feed ${name}`);
      }}
    >
      <p>
        The feed's position and secrets are deleted, and nothing more is delivered. Delivered data stays in the sink.
      </p>
    </Confirm>
  );
}
