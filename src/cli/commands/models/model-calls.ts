// The HTTP calls of the plugin `models`, which `cairn model` makes.

import { callHttpPort } from '../../connect/call-http.js';
import type { HttpPort } from '../../connect/index-calls.js';
import { NotFoundError, UsageError } from '../../exit-code.js';

const BASE = '/api/v1/plugins/models/v2/models';

/** The path of a model, or of one of its versions. */
export function modelPath(name: string, version?: number): string {
  // A URL would lose such a segment, and the call would go to another route.
  if (/^\.{0,2}$/.test(name)) throw new UsageError(`expected the name of a model, found "${name}"`);
  return `/${encodeURIComponent(name)}${version === undefined ? '' : `/versions/${version}`}`;
}

/** `path` is '' for the list of models. A `body` is JSON text, or the bytes of a model. */
export async function callModels<Answer>(
  port: HttpPort,
  method: string,
  path: string,
  body?: string | Uint8Array,
): Promise<Answer> {
  const headers = { 'Content-Type': typeof body === 'string' ? 'application/json' : 'application/octet-stream' };
  try {
    const response = await callHttpPort(port, BASE + path, body === undefined ? { method } : { method, headers, body });
    return (await response.json()) as Answer;
  } catch (error) {
    if (!(error instanceof NotFoundError) || error.code !== 'route_not_found') throw error;
    const remedy = 'start it with `cairn serve --plugin models`, or with CAIRN_PLUGINS=models';
    throw new Error(`${port.http}: expected a node with the plugin models, found one without; ${remedy}`, {
      cause: error,
    });
  }
}
