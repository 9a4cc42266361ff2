import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { readFeeds, type FeedList } from '../api/feeds.ts';
import { isLoginNeeded } from '../api/request.ts';
import {
  createFeedSnippets,
  deleteFeedSnippets,
  listFeedsSnippets,
  pauseFeedSnippets,
  resumeFeedSnippets,
} from '../code/admin-snippets.ts';
import { Code } from '../code/code-block.tsx';
import { CodeButton, type Action } from '../code/code-button.tsx';
import { Button } from '../parts/button.tsx';
import { Card } from '../parts/card.tsx';
import { PageHead } from '../parts/page-head.tsx';
import { Empty, Failure, PendingPage } from '../parts/states.tsx';
import { usePolled } from '../state/poll.ts';
import { session, useAccessBlocked } from '../state/session.ts';
import { DeleteFeedDialog, ReplayDialog, SkipDialog } from './feed-dialogs.tsx';
import { FeedRow, type FeedAction } from './feed-row.tsx';
import { NewFeedDialog } from './new-feed-dialog.tsx';

const EVERY_MS = 2_000;
const DIALOGS = { replay: ReplayDialog, skip: SkipDialog, delete: DeleteFeedDialog };

export function FeedsView(): JSX.Element {
  const { value: list, error, again } = usePolled(readFeeds, EVERY_MS);
  const [isNew, setNew] = useState(false);
  const [asked, setAsked] = useState<{ readonly action: FeedAction; readonly name: string } | null>(null);
  const blocked = useAccessBlocked('feeds');

  if (list === null) return <PendingPage what="the feeds" error={error} onRetry={again} />;
  const askedFeed = list.items.find(({ name }) => name === asked?.name);
  const AskedDialog = asked === null ? null : DIALOGS[asked.action];
  return (
    <main class="page admin">
      <PageHead title="Feeds" text="A feed delivers every change of a prefix to a webhook, to NATS or to files.">
        {session.value?.initialized === true && session.value.user === null && (
          <Button onClick={() => (isLoginNeeded.value = true)}>Log in</Button>
        )}
        <Button kind="primary" icon="plus" blocked={blocked ?? whyNoFeed(list)} onClick={() => setNew(true)}>
          New feed
        </Button>
        <CodeButton actions={codeActions} />
      </PageHead>
      {error !== null && <Failure error={error} isSmall />}
      <FirstSteps list={list} />
      {list.items.length > 0 && (
        <div class="card" role="list" aria-label="feeds">
          {list.items.map((feed) => (
            <FeedRow
              key={feed.name}
              feed={feed}
              blocked={blocked}
              onChanged={again}
              onAsk={(action) => setAsked({ action, name: feed.name })}
            />
          ))}
        </div>
      )}
      {isNew && <NewFeedDialog list={list} onCreated={again} onClose={() => setNew(false)} />}
      {AskedDialog !== null && askedFeed !== undefined && (
        <AskedDialog feed={askedFeed} onChanged={again} onClose={() => setAsked(null)} />
      )}
    </main>
  );
}

function whyNoFeed({ allowed }: FeedList): string | null {
  return allowed.length === 0 ? 'This node was started without --feed-allow' : null;
}

/** What has to happen before there can be a feed. */
function FirstSteps({ list }: { readonly list: FeedList }): JSX.Element {
  const { items, allowed } = list;
  return (
    <>
      {allowed.length === 0 && (
        <Card name="feed-allow" title="This node allows no sinks">
          <div class="card-body">
            <Code text="cairn serve --feed-allow https://hooks.example/cairn,nats://bus:4222,s3://lake/cairn,/mnt/feeds" />
            <p>
              A node connects only to what <code>--feed-allow</code> names. Restart the nodes one after the other, each
              with the same list: any of them may have to deliver.
            </p>
          </div>
        </Card>
      )}
      {items.length === 0 && whyNoFeed(list) === null && (
        <section class="card">
          <Empty icon="pulse" title="No feeds yet">
            <p>
              A feed delivers each change at least once and in order, even after its destination (the sink) or a node
              was down.
            </p>
          </Empty>
        </section>
      )}
    </>
  );
}

function codeActions(): readonly Action[] {
  const sink = { type: 'webhook', url: 'https://hooks.example/PATH' } as const;
  return [
    ['List the feeds', listFeedsSnippets()],
    ['Create one', createFeedSnippets('NAME', { prefix: 'PREFIX', filter: undefined, sink })],
    ['Pause one', pauseFeedSnippets('NAME')],
    ['Resume one', resumeFeedSnippets('NAME')],
    ['Delete one', deleteFeedSnippets('NAME')],
  ];
}
