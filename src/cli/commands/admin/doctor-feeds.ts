import type { FeedJson } from '../../../base/feed-json.js';
import { AuthError } from '../../../client/errors.js';
import { fetchFeeds, UnsupportedError, type ManagementPort } from '../../connect/call-management.js';
import { messageOf, NotServingError, UsageError } from '../../exit-code.js';
import { troubleText } from '../feeds/print-feeds.js';
import type { Finding } from './doctor-cluster.js';

/** The alert CairnFeedBehind has the same limit. */
const FAR_BEHIND_SECONDS = 300;
/** A pause is deliberate, so it gets a warning only when the retained history begins to cost space. */
const LONG_PAUSE_SECONDS = 3600;

/** A warning for each feed that is lost, failing or far behind. A cluster without feeds has no finding. */
export async function feedFindings(call: ManagementPort): Promise<Finding[]> {
  try {
    return findingsOf((await fetchFeeds(call)).json.items);
  } catch (error) {
    if (error instanceof AuthError && error.code === 'forbidden')
      return [{ check: 'feeds', status: 'ok', detail: 'not checked: this user lacks the right feeds' }];
    // The check of the cluster version reports a node that is old, is unreachable or requires a token.
    if ([UnsupportedError, NotServingError, AuthError, UsageError].some((kind) => error instanceof kind)) return [];
    return [{ check: 'feeds', status: 'warn', detail: messageOf(error) }];
  }
}

export function findingsOf(feeds: readonly FeedJson[]): Finding[] {
  const warnings = feeds.filter(needsCare).map((feed): Finding => {
    return { check: `feed ${feed.name}`, status: 'warn', detail: `${troubleText(feed)}${remedyOf(feed)}` };
  });
  if (feeds.length === 0 || warnings.length > 0) return warnings;
  const paused = feeds.filter(({ state }) => state === 'paused').length;
  return [{ check: 'feeds', status: 'ok', detail: `${feeds.length - paused} running, ${paused} paused` }];
}

function needsCare({ state, error, lagSeconds }: FeedJson): boolean {
  if (state === 'lost' || state === 'retrying' || error !== undefined) return true;
  return lagSeconds > (state === 'paused' ? LONG_PAUSE_SECONDS : FAR_BEHIND_SECONDS);
}

function remedyOf({ name, state, sink, error }: FeedJson): string {
  // The error may have the remedy already. The errors of earlier releases do not.
  if (error?.includes('cairn feed resume')) return '';
  if (state === 'lost' && sink.type === 'files')
    return `. \`cairn feed resume ${name} --since now\` skips the gap; then copy its keys with \`cairn export\``;
  if (state === 'lost') return `. \`cairn feed resume ${name} --initial\` sends all its keys again`;
  return state === 'paused' ? '. The nodes keep old versions for it: resume or delete it' : '';
}
