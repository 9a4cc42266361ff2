import type { FeedStartJson } from '../../base/feed-json.js';
import type { FeedDefinition } from '../../client/management/bodies.js';
import * as calls from '../../client/management/calls.js';
import { createFeedCall } from '../api/feeds.js';
import { manage, snippets } from './admin-snippets.js';
import type { Snippets } from './snippets.js';

export function listFeedsSnippets(): Snippets {
  return snippets(calls.listFeeds, manage('feed list'));
}

/** The sink must have no secret (`hasSecret` in feeds/feed-form.ts). */
export function createFeedSnippets(name: string, definition: FeedDefinition): Snippets {
  const { prefix, filter, sink, prev, keysOnly } = definition;
  const command = manage('feed create', [name], {
    prefix,
    filter,
    to: sink.type === 'files' ? sink.address : sink.url,
    ...(sink.type === 'nats' && { subject: sink.subject }),
    ...(sink.type === 'files' && { 's3-endpoint': sink.endpoint, 's3-region': sink.region }),
    ...(sink.type === 'files' && { 's3-sse': sink.sse, 's3-sse-kms-key-id': sink.sseKmsKeyId }),
    ...startOptions(definition),
    prev,
    'keys-only': keysOnly,
  });
  return snippets(createFeedCall(name, definition), command);
}

export function pauseFeedSnippets(name: string): Snippets {
  return snippets(calls.pauseFeed(name), manage('feed pause', [name]));
}

export function resumeFeedSnippets(name: string, start: FeedStartJson = {}): Snippets {
  return snippets(calls.resumeFeed(name, start), manage('feed resume', [name], startOptions(start)));
}

export function skipBatchSnippets(name: string, batch: string): Snippets {
  return snippets(calls.skipBatch(name, batch), manage('feed skip', [name], { batch }));
}

export function deleteFeedSnippets(name: string): Snippets {
  return snippets(calls.deleteFeed(name), manage('feed delete', [name]));
}

function startOptions({ since, initial }: FeedStartJson): Record<string, string | boolean | undefined> {
  return { since: since?.toString(), initial };
}
