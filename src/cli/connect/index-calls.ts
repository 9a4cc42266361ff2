// The HTTP calls for indexes, which `cairn index` and `cairn restore` make.

import type { IndexDefinitionJson, IndexJson } from '../../base/query-json.js';
import { NotFoundError, UsageError } from '../exit-code.js';
import { callHttpPort } from './call-http.js';

export type HttpPort = Parameters<typeof callHttpPort>[0];

const PATH = '/api/v1/indexes';
export const UPGRADE_REMEDY = 'start every node with this release, then run `cairn cluster upgrade`';

/** The node or its cluster is of a version without indexes. */
export class NoIndexesError extends Error {
  override readonly name = 'NoIndexesError';
}

export function listIndexes(port: HttpPort): Promise<{ items: readonly IndexJson[]; needsUpgrade?: true }> {
  return call(port, PATH, {});
}

/** Rejects with a NotFoundError if there is none. */
export async function getIndex(port: HttpPort, name: string): Promise<IndexJson> {
  return (await (await callHttpPort(port, pathOf(name))).json()) as IndexJson;
}

export function createIndex(port: HttpPort, name: string, { prefix, fields }: IndexDefinitionJson): Promise<IndexJson> {
  const headers = { 'Content-Type': 'application/json' };
  return call(port, pathOf(name), { method: 'PUT', headers, body: JSON.stringify({ prefix, fields }) });
}

export function deleteIndex(port: HttpPort, name: string): Promise<{ name: string; deleted: boolean }> {
  return call(port, pathOf(name), { method: 'DELETE' });
}

/** None of these calls answers 404 on a node that has its route. */
async function call<Answer>(port: HttpPort, path: string, init: RequestInit): Promise<Answer> {
  try {
    return (await (await callHttpPort(port, path, init)).json()) as Answer;
  } catch (error) {
    if (!(error instanceof NotFoundError)) throw error;
    throw new NoIndexesError(
      `${port.http}: expected a node that has indexes, found an earlier release; ${UPGRADE_REMEDY}`,
    );
  }
}

function pathOf(name: string): string {
  // A URL would lose such a segment, and the call would go to another route.
  if (/^\.{0,2}$/.test(name)) throw new UsageError(`expected the name of an index, found "${name}"`);
  return `${PATH}/${encodeURIComponent(name)}`;
}
