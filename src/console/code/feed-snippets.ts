import type { FeedStartJson } from '../../base/feed-json.js';
import { definitionText, feedPath, FEEDS, type FeedDefinition } from '../api/feeds.js';
import { manage, snippets } from './admin-snippets.js';
import type { Snippets } from './snippets.js';

export function listFeedsSnippets(): Snippets {
  return snippets({ method: 'GET', path: FEEDS }, manage('feed list'));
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
  return snippets({ method: 'PUT', path: feedPath(name), body: definitionText(definition) }, command);
}

export function pauseFeedSnippets(name: string): Snippets {
  return snippets({ method: 'POST', path: `${feedPath(name)}/pause` }, manage('feed pause', [name]));
}

export function resumeFeedSnippets(name: string, start: FeedStartJson = {}): Snippets {
  return snippets(
    { method: 'POST', path: `${feedPath(name)}/resume`, body: JSON.stringify(start) },
    manage('feed resume', [name], startOptions(start)),
  );
}

export function skipBatchSnippets(name: string, batch: string): Snippets {
  const body = JSON.stringify({ batch });
  return snippets({ method: 'POST', path: `${feedPath(name)}/skip`, body }, manage('feed skip', [name], { batch }));
}

export function deleteFeedSnippets(name: string): Snippets {
  return snippets({ method: 'DELETE', path: feedPath(name) }, manage('feed delete', [name]));
}

function startOptions({ since, initial }: FeedStartJson): Record<string, string | boolean | undefined> {
  return { since: since?.toString(), initial };
}
