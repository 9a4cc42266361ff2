import type { FeedListJson } from '../../base/feed-json.ts';

/** Names the feeds that pause when authentication is turned on. Returns null if there are none. */
export function pausingFeedsWarning({ items }: FeedListJson): string | null {
  const pausing = items.filter(({ user, state }) => user === null && (state === 'running' || state === 'retrying'));
  if (pausing.length === 0) return null;
  const names = pausing.map(({ name }) => name).join(', ');
  const remedy = 'An administrator can resume them, and they then read with the rights of that administrator.';
  return `These feeds will pause, because they were created without a user: ${names}. ${remedy}`;
}
