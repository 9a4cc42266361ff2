import { detour } from '../../../base/failpoints.ts';

/**
 * How many of a page's `limit` items to request from a fraction of the partitions. Keys are spread evenly, so these
 * partitions have that fraction of the items, give or take two standard deviations of the binomial distribution. About
 * one share in a hundred is too small, and needs a second request.
 */
export function pageShare(limit: number, fraction: number): number {
  if (detour('server-share-too-small')) return 1;
  const expected = limit * fraction;
  return Math.min(limit, Math.ceil(expected + 2 * Math.sqrt(expected * (1 - fraction)) + 1));
}
