import type { Call } from '../../../client/management/calls.js';
import { callHttpPort, checkedName, type HttpPort } from '../../connect/call-management.js';
import { NotFoundError } from '../../exit-code.js';

const BASE = '/api/v1/plugins/models/v2/models';

/** The path of a model, or of one of its versions. */
export function modelPath(name: string, version?: number): string {
  checkedName(name, 'a model');
  return `/${encodeURIComponent(name)}${version === undefined ? '' : `/versions/${version}`}`;
}

/** `path` is '' for the list of models. A `body` is JSON text, or the bytes of a model. */
export async function callModels<Json>(
  port: HttpPort,
  method: Call['method'],
  path: string,
  body?: string | Uint8Array,
): Promise<Json> {
  const headers = { 'Content-Type': typeof body === 'string' ? 'application/json' : 'application/octet-stream' };
  try {
    return await callHttpPort<Json>(port, { method, path: BASE + path }, body === undefined ? {} : { headers, body });
  } catch (error) {
    if (!(error instanceof NotFoundError) || error.code !== 'route_not_found') throw error;
    const remedy = 'start it with `cairn serve --plugin models`, or with CAIRN_PLUGINS=models';
    throw new Error(`${port.http}: expected a node with the plugin models, found one without; ${remedy}`, {
      cause: error,
    });
  }
}
