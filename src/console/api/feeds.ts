import type { FeedDefinitionJson, FeedJson, FeedListJson, FeedStartJson } from '../../base/feed-json.js';
import { compact, elements, members } from '../json/text.js';
import { request, requestJson } from './request.js';

export const FEEDS = '/api/v1/feeds';

/** The filter is JSON text, which keeps every digit. */
type WithFilterText<T> = Omit<T, 'filter'> & { readonly filter: string | undefined };

export type Feed = WithFilterText<FeedJson>;
export type FeedDefinition = WithFilterText<FeedDefinitionJson>;
export type FeedList = Omit<FeedListJson, 'items'> & { readonly items: readonly Feed[] };

export function feedPath(name: string): string {
  return `${FEEDS}/${encodeURIComponent(name)}`;
}

export async function readFeeds(signal: AbortSignal): Promise<FeedList> {
  const text = await (await request('GET', FEEDS, { signal })).text();
  const list = JSON.parse(text) as FeedListJson;
  const filters = elements(members(text).get('items')!).map((item) => members(item).get('filter'));
  return { ...list, items: list.items.map((feed, i) => ({ ...feed, filter: filters[i] })) };
}

/** The filter must be valid JSON. */
export function definitionText({ filter, ...rest }: FeedDefinition): string {
  const text = JSON.stringify(rest);
  return filter === undefined ? text : `${text.slice(0, -1)},"filter":${compact(filter)}}`;
}

/** Resolves with the webhook secret, if the node has made one. */
export async function createFeed(name: string, definition: FeedDefinition): Promise<string | undefined> {
  return (await requestJson<{ secret?: string }>('PUT', feedPath(name), { body: definitionText(definition) })).secret;
}

export async function pauseFeed(name: string): Promise<void> {
  await request('POST', `${feedPath(name)}/pause`);
}

export async function resumeFeed(name: string, start: FeedStartJson = {}): Promise<void> {
  await request('POST', `${feedPath(name)}/resume`, { body: JSON.stringify(start) });
}

export async function skipBatch(name: string, batch: string): Promise<void> {
  await request('POST', `${feedPath(name)}/skip`, { body: JSON.stringify({ batch }) });
}

export async function deleteFeed(name: string): Promise<void> {
  await request('DELETE', feedPath(name));
}
