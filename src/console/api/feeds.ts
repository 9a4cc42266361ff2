import type { FeedJson, FeedListJson, StoredFeedJson } from '../../base/feed-json.ts';
import type { FeedDefinition, WithFilterText } from '../../client/management/bodies.ts';
import * as calls from '../../client/management/calls.ts';
import { compact, elements, members } from '../json/text.ts';
import { request } from './request.ts';

export type Feed = WithFilterText<FeedJson>;
export type FeedList = Omit<FeedListJson, 'items'> & { readonly items: readonly Feed[] };

export async function readFeeds(signal: AbortSignal): Promise<FeedList> {
  const text = await (await request('GET', calls.listFeeds.path, { signal })).text();
  const list = JSON.parse(text) as FeedListJson;
  const filters = elements(members(text).get('items')!).map((item) => members(item).get('filter'));
  return { ...list, items: list.items.map((feed, i) => ({ ...feed, filter: filters[i] })) };
}

/** The filter must be valid JSON. It is sent without the layout that it has in the editor. */
export function createFeedCall(name: string, { filter, ...rest }: FeedDefinition): calls.Call<StoredFeedJson> {
  return calls.putFeed(name, { ...rest, filter: filter && compact(filter) });
}
