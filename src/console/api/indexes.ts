import type { IndexDefinitionJson, IndexJson } from '../../base/query-json.js';
import { requestJson } from './request.js';

export const INDEXES = '/api/v1/indexes';

export function indexPath(name: string): string {
  return `${INDEXES}/${encodeURIComponent(name)}`;
}

export interface IndexList {
  readonly items: readonly IndexJson[];
  /** The cluster's version has no indexes. */
  readonly needsUpgrade?: true;
}

export function readIndexes(signal: AbortSignal): Promise<IndexList> {
  return requestJson('GET', INDEXES, { signal });
}

/** The build goes on after the answer. A name that has another definition is refused. */
export function createIndex(name: string, { prefix, fields }: IndexDefinitionJson): Promise<IndexJson> {
  return requestJson('PUT', indexPath(name), { body: JSON.stringify({ prefix, fields }) });
}

export async function deleteIndex(name: string): Promise<void> {
  await requestJson('DELETE', indexPath(name));
}
