import type { JSX } from 'preact';
import type { FailedBatchJson, FeedState } from '../../base/feed-json.ts';
import * as calls from '../../client/management/calls.ts';
import type { Feed } from '../api/feeds.ts';
import { send } from '../api/request.ts';
import { Button } from '../parts/button.tsx';
import { duration, visible } from '../parts/text.ts';
import { showToast, showError } from '../parts/toasts.tsx';

export type FeedAction = 'replay' | 'skip' | 'delete';

interface FeedRowProps {
  readonly feed: Feed;
  readonly blocked: string | null;
  readonly onChanged: () => void;
  readonly onAsk: (action: FeedAction) => void;
}

const LEVELS: Readonly<Record<FeedState, string>> = {
  running: 'good',
  retrying: 'warning',
  paused: 'moving',
  lost: 'bad',
};
/** The checkpoint of a feed that keeps up is a second or two old. */
const UP_TO_DATE_SECONDS = 5;

export function FeedRow({ feed, blocked, onChanged, onAsk }: FeedRowProps): JSX.Element {
  const { name, state, lagSeconds, error, warning, failedBatch } = feed;
  const isCurrent = state === 'running' && lagSeconds < UP_TO_DATE_SECONDS;
  const change = (call: calls.Call, done: string): void =>
    void send(call)
      .then(() => showToast(done), showError)
      .then(onChanged);
  return (
    <div role="listitem" class="feed">
      <div class="feed-text">
        <div class="entry-name">
          <span title={name}>{name}</span>
          <span class={`label ${LEVELS[state]}`}>{state}</span>
          <span class="note">{isCurrent ? 'up to date' : `${duration(lagSeconds * 1000)} behind`}</span>
        </div>
        <p>{visible(routeText(feed))}</p>
        <p class="note">{visible(factsText(feed))}</p>
        {warning !== undefined && <p class="warning">{visible(warning)}</p>}
        {failedBatch && <p>{batchSummary(failedBatch)}</p>}
      </div>
      <div class="actions">
        {state === 'paused' && (
          <Button
            icon="play"
            label={`Resume ${name}`}
            blocked={blocked}
            onClick={() => change(calls.resumeFeed(name), `Resumed the feed ${name}`)}
          />
        )}
        {(state === 'running' || state === 'retrying') && (
          <Button
            icon="pause"
            label={`Pause ${name}`}
            blocked={blocked}
            onClick={() =>
              change(calls.pauseFeed(name), `Paused ${name}. The nodes keep its changes for at most 24 hours`)
            }
          />
        )}
        {failedBatch && (
          <Button icon="next" label={`Skip a batch of ${name}`} blocked={blocked} onClick={() => onAsk('skip')} />
        )}
        <Button icon="restore" label={`Replay ${name}`} blocked={blocked} onClick={() => onAsk('replay')} />
        <Button icon="trash" label={`Delete ${name}`} blocked={blocked} onClick={() => onAsk('delete')} />
      </div>
      {error !== undefined && <p class="failure">{visible(error)}</p>}
    </div>
  );
}

export function batchSummary({ id, firstRevision, lastRevision, changes, keys }: FailedBatchJson): string {
  const span =
    changes === 1
      ? `1 change at revision ${lastRevision}`
      : `${changes} changes at revisions ${firstRevision} to ${lastRevision}`;
  const named = keys.map((key) => JSON.stringify(key)).join(', ');
  return visible(`Failed batch ${id} · ${span}${named && ` · first keys: ${named}`}`);
}

function routeText({ prefix, filter, sink }: Feed): string {
  const keys = `${prefix === '' ? 'All keys' : `Prefix ${prefix}`}${filter === undefined ? '' : ` with ${filter}`}`;
  if (sink.type === 'nats') return `${keys} → ${sink.url}, subject ${sink.subject}`;
  if (sink.type === 'webhook') return `${keys} → ${sink.url}`;
  return `${keys} → ${sink.address}${sink.endpoint === undefined ? '' : ` at ${sink.endpoint}`}`;
}

function factsText({ run, prev, keysOnly, user, node }: Feed): string {
  const facts = [
    `Run ${run}`,
    prev && 'with previous values',
    keysOnly && 'only keys',
    user !== null && `reads with the rights of ${user}`,
    node !== null && `on node ${node}`,
  ];
  return facts.filter(Boolean).join(' · ');
}
