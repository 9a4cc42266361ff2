// The calls for feeds. This file checks the types of a request, and `Feeds` checks its values and
// whether this user may change the feed. Answers and logs are made of a `FeedStatus` only, which
// has no secret.

import { timestampAtTime, type StoreTimes } from '../../http/request/query.ts';
import { startedWithout } from '../../../../base/errors.ts';
import { timeToMs, type Revision } from '../../../../base/times.ts';
import type { FeedRequest, FeedStart } from '../../../../streams/feeds/definition.ts';
import { shownAddress } from '../../../../base/sink-address.ts';
import { shownTo, type FeedStatus } from '../../../../streams/feeds/status.ts';
import { MAX_QUERY_BYTES } from '../../../../encoding/json/filter/parse-filter.ts';
import type { JsonMembers } from '../../http/request/json-members.ts';
import { described, object, problem, string, type Schema } from '../openapi-parts.ts';
import type { ManagementCalls, FeedCalls } from './calls.ts';
import {
  FEED,
  FEED_DEFINITION,
  FEED_LIST,
  FEED_NAME_PARAMETER,
  FEED_SKIP,
  FEED_START,
  STORED_FEED,
} from './feed-schemas.ts';
import { jsonRoute, managementOperation, callerOf, type JsonCall, decodedName } from './json-route.ts';

const PATH = '/api/v1/feeds';
/** The largest filter, and room for the prefix and the sink. */
const MAX_DEFINITION_BYTES = MAX_QUERY_BYTES + (32 << 10);
const MAX_START_BYTES = 1 << 10;

const UNAVAILABLE: Schema = {
  503: problem(
    "unavailable: the meta group, which stores the cluster's members and settings, has no leader; retry later",
  ),
};
const NOT_FOUND: Schema = { 404: problem('name_not_found') };
const GONE: Schema = {
  410: problem('history_gone: the revision is no longer retained; `minRevision` is the oldest available revision'),
};

const ONE = {
  path: `${PATH}/{name}`,
  right: 'feeds',
  parameters: [FEED_NAME_PARAMETER],
  argument: decodedName,
} as const;
/** A feed goes on reading when authentication is turned on, so it needs a user as soon as there is one. */
const CHANGE = { ...ONE, isAboutAccess: true } as const;

/** Creates, shows, pauses, replays and deletes feeds. */
export const FEEDS = managementOperation(
  jsonRoute({
    method: 'get',
    path: PATH,
    right: 'feeds',
    operationId: 'listFeeds',
    summary: 'List feeds',
    responses: { 200: described('all feeds, sorted by name', FEED_LIST), ...UNAVAILABLE },
    answer: (call, calls) => listText(call, feedsOf(calls)),
  }),
  jsonRoute({
    ...ONE,
    method: 'get',
    operationId: 'getFeed',
    summary: 'Get a feed',
    responses: { 200: described('the definition and status of the feed', FEED), ...NOT_FOUND, ...UNAVAILABLE },
    answer: async (call, calls) => feedText(call, await feedsOf(calls).get(call.argument)),
  }),
  jsonRoute({
    ...CHANGE,
    method: 'put',
    operationId: 'putFeed',
    summary: 'Create or update a feed',
    description: 'Creates a feed. A later PUT may change only sink and maxBytes, and keeps the checkpoint.',
    body: { schema: FEED_DEFINITION, maxBytes: MAX_DEFINITION_BYTES },
    responses: {
      200: described('the feed is stored', STORED_FEED),
      400: problem('invalid_request, invalid_json; invalid_query, with the path of the mistake in the filter'),
      409: problem(
        'feed_refused: --feed-allow does not permit the sink, ' +
          'the request changes a member other than `sink` or `maxBytes`, or there are too many feeds. read_only: ' +
          'the cluster is a mirror',
      ),
      ...GONE,
      ...UNAVAILABLE,
    },
    answer: (call, calls) => put(call, feedsOf(calls)),
  }),
  jsonRoute({
    ...CHANGE,
    method: 'delete',
    operationId: 'deleteFeed',
    summary: 'Delete a feed',
    description: 'Data that was already delivered stays in the sink.',
    responses: { 200: described('the feed is deleted', object({ name: string })), ...NOT_FOUND, ...UNAVAILABLE },
    async answer(call, calls) {
      await feedsOf(calls).delete(call.exchange.identity, call.argument);
      record(call, 'deleted');
      return { name: call.argument };
    },
  }),
  jsonRoute({
    ...CHANGE,
    method: 'post',
    path: `${ONE.path}/pause`,
    operationId: 'pauseFeed',
    summary: 'Pause a feed',
    description:
      'Stops delivering until the feed is resumed. The nodes keep the undelivered changes for at most 24 hours.',
    responses: { 200: described('the definition and status of the feed', FEED), ...NOT_FOUND, ...UNAVAILABLE },
    async answer(call, calls) {
      const status = await feedsOf(calls).pause(call.exchange.identity, call.argument);
      record(call, 'paused');
      return feedText(call, status);
    },
  }),
  jsonRoute({
    ...CHANGE,
    method: 'post',
    path: `${ONE.path}/resume`,
    operationId: 'resumeFeed',
    summary: 'Resume or replay a feed',
    description:
      'Continues delivering after the last change that the sink confirmed. With `since` or `initial`, ' +
      'the feed starts from that point instead, which repeats or skips changes, and its `run` number increases.',
    body: { schema: FEED_START, maxBytes: MAX_START_BYTES, isOptional: true },
    responses: {
      200: described('the definition and status of the feed', FEED),
      400: problem('invalid_request, invalid_json'),
      ...NOT_FOUND,
      409: problem(
        "feed_refused: the feed's user lacks the right to read the feed's keys; read_only: the cluster is a mirror",
      ),
      ...GONE,
      ...UNAVAILABLE,
    },
    async answer(call, calls) {
      const start = startOf(call);
      const status = await feedsOf(calls).resume(call.exchange.identity, call.argument, start);
      record(call, 'resumed', startNames(start));
      return feedText(call, status);
    },
  }),
  jsonRoute({
    ...CHANGE,
    method: 'post',
    path: `${ONE.path}/skip`,
    operationId: 'skipFeedBatch',
    summary: 'Skip the failing batch of a feed',
    description: 'Discards the batch that the feed is retrying. The feed continues with the next change.',
    body: { schema: FEED_SKIP, maxBytes: MAX_START_BYTES },
    responses: {
      200: described('the definition and status of the feed', FEED),
      400: problem('invalid_request, invalid_json'),
      ...NOT_FOUND,
      409: problem('feed_refused: the feed is not retrying this batch; read_only: the cluster is a mirror'),
      ...UNAVAILABLE,
    },
    async answer(call, calls) {
      const batch = call.members.text('batch');
      const status = await feedsOf(calls).skip(call.exchange.identity, call.argument, batch);
      record(call, 'skipped', { batch });
      return feedText(call, status);
    },
  }),
);

function feedsOf({ feeds }: ManagementCalls): FeedCalls {
  if (feeds === null) throw startedWithout('feeds', 'route_not_found');
  return feeds;
}

async function put(call: JsonCall, feeds: FeedCalls): Promise<string> {
  const request = requestOf(call);
  const { isNew, secret, status } = await feeds.put(call.exchange.identity, call.argument, request);
  const { prefix, sink } = status;
  const names = { prefix, sink: sink.type === 'files' ? sink.address : sink.url, ...(isNew && startNames(request)) };
  record(call, isNew ? 'created' : 'updated', names);
  return feedText(call, { ...status, ...(secret !== null && { secret }) });
}

function requestOf(call: JsonCall): FeedRequest {
  const { members } = call;
  return {
    ...startOf(call),
    prefix: members.optionalText('prefix'),
    filter: members.has('filter') ? members.source('filter') : undefined,
    sink: members.value('sink'),
    prev: optionalFlag(members, 'prev'),
    keysOnly: optionalFlag(members, 'keysOnly'),
    maxBytes: members.has('maxBytes') ? members.wholeNumber('maxBytes', 1) : undefined,
  };
}

function startOf({ members, exchange }: JsonCall): FeedStart {
  const since = members.has('since') ? sinceOf(members, exchange.context) : undefined;
  return { since, initial: optionalFlag(members, 'initial') };
}

/** As in a watch, a time before the store began means the start of the store, and 0 does not mean "now". */
function sinceOf(members: JsonMembers, store: StoreTimes): Revision {
  if (!members.source('since').startsWith('"')) return Math.max(1, members.revision('since'));
  const text = members.text('since');
  if (/^\d+$/.test(text) && Number.isSafeInteger(Number(text))) return Math.max(1, Number(text));
  const timeMs = timeToMs(text);
  if (Number.isNaN(timeMs)) throw members.wrong('since', 'a revision, or a time such as 2026-12-26T04:00:00Z');
  return timestampAtTime(store, timeMs);
}

function optionalFlag(members: JsonMembers, name: string): boolean | undefined {
  return members.has(name) ? members.flag(name) : undefined;
}

async function listText(call: JsonCall, feeds: FeedCalls): Promise<string> {
  const items = (await feeds.list()).map((feed) => feedText(call, feed));
  // An entry of --feed-allow may be the whole URL of another user's webhook.
  const allowed = call.exchange.identity?.clusterRefusal('admin') ? feeds.allowed.map(shownAddress) : feeds.allowed;
  return `{"items":[${items.join(',')}],"allowed":${JSON.stringify(allowed)}}`;
}

/** The filter is inserted as its original text, so numbers keep every digit. Line breaks in JSON are white space. */
function feedText({ exchange }: JsonCall, feed: FeedStatus & { readonly secret?: string }): string {
  const { filter, ...status } = shownTo(exchange.identity, feed);
  const text = JSON.stringify(status);
  return filter === undefined ? text : `${text.slice(0, -1)},"filter":${filter.replaceAll(/[\r\n]/g, ' ')}}`;
}

function startNames({ since, initial }: FeedStart): Record<string, string> {
  return initial ? { begin: 'initial' } : since === undefined ? {} : { begin: String(since) };
}

/** A feed sends data out of the cluster, so each change is in the node's log, also without an audit log. */
function record({ exchange, argument }: JsonCall, change: string, names: Record<string, string> = {}): void {
  const { context, audited } = exchange;
  if (audited !== null) Object.assign(audited.names, names);
  context.logger.info({ feed: argument, change, ...names, ...callerOf(exchange) }, 'a feed was changed');
}
