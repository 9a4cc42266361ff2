// The management calls for feeds, which `cairn feed` and `cairn doctor` make.

import type { FeedListJson, StoredFeedJson } from '../../base/feed-json.js';
import { NotFoundError, UsageError } from '../exit-code.js';
import { callHttp, type HttpCall } from './call-http.js';
import { MANAGEMENT_PORT, type ManagementCall } from './call-management.js';
import { UPGRADE_REMEDY } from './index-calls.js';

const PATH = '/api/v1/feeds';

/** The node is of a release without feeds. */
export class NoFeedsError extends Error {
  override readonly name = 'NoFeedsError';
}

/** `text` keeps every digit of a filter, which `json` may have rounded. */
export interface Answer<Json> {
  readonly json: Json;
  readonly text: string;
}

export type FeedAnswer = Answer<StoredFeedJson>;

type Port = ManagementCall & Pick<HttpCall, 'hasPassword'>;

export async function listFeeds(port: Port): Promise<Answer<FeedListJson>> {
  try {
    return await send(port, 'GET', PATH);
  } catch (error) {
    if (!(error instanceof NotFoundError)) throw error;
    const found = 'expected a node that has feeds, found an earlier release';
    throw new NoFeedsError(`${port.management}: ${found}; ${UPGRADE_REMEDY}`);
  }
}

export function getFeed(port: Port, name: string): Promise<FeedAnswer> {
  return call(port, 'GET', pathOf(name));
}

export function putFeed(port: Port, name: string, body: string): Promise<FeedAnswer> {
  return call(port, 'PUT', pathOf(name), body);
}

export function pauseFeed(port: Port, name: string): Promise<FeedAnswer> {
  return call(port, 'POST', `${pathOf(name)}/pause`);
}

export function resumeFeed(port: Port, name: string, body: string): Promise<FeedAnswer> {
  return call(port, 'POST', `${pathOf(name)}/resume`, body);
}

export function skipBatch(port: Port, name: string, batch: string): Promise<FeedAnswer> {
  return call(port, 'POST', `${pathOf(name)}/skip`, JSON.stringify({ batch }));
}

export function deleteFeed(port: Port, name: string): Promise<Answer<{ readonly name: string }>> {
  return call(port, 'DELETE', pathOf(name));
}

/** An earlier release answers 404 too. Only it has no list of feeds either. */
async function call<Json>(port: Port, method: string, path: string, body?: string): Promise<Answer<Json>> {
  try {
    return await send(port, method, path, body);
  } catch (error) {
    if (error instanceof NotFoundError) await listFeeds(port);
    throw error;
  }
}

async function send<Json>(port: Port, method: string, path: string, body?: string): Promise<Answer<Json>> {
  const init = body === undefined ? { method } : { method, headers: { 'Content-Type': 'application/json' }, body };
  const text = await (await callHttp({ ...port, address: port.management, port: MANAGEMENT_PORT }, path, init)).text();
  return { json: JSON.parse(text) as Json, text };
}

function pathOf(name: string): string {
  // A URL would lose such a segment, and the call would go to another route.
  if (/^\.{0,2}$/.test(name)) throw new UsageError(`expected the name of a feed, found "${name}"`);
  return `${PATH}/${encodeURIComponent(name)}`;
}
