import { MAX_USER_KEY_BYTES } from '../../../../storage/lsm/row-key.js';
import { invalidRequest } from '../../problem.js';
import { decodePercent } from './key.js';

/** The rest of the URL after this prefix is the key on which the caller needs a right. */
const API = '/api/v1/';
const NAME_OFFSET = `${API}plugins/`.length;
/** Matches paths that need decoding or checks. Any other path is used as the key unchanged. */
const UNUSUAL = /[^!-$&-~]|\/\./;

export interface PluginPath {
  readonly name: string;
  /** What follows the name, not decoded. */
  readonly path: string;
  /** `plugins/{name}{path}`, decoded. */
  readonly key: string;
}

/**
 * The right is checked on the path that the plugin routes. The plugin splits at slashes and then decodes each segment,
 * so a slash within a segment stays `%2F` in the key, and a percent sign `%25`. The segments `.` and `..` are rejected,
 * because a proxy might resolve them while the node does not.
 */
export function pluginPath(url: string): PluginPath {
  const slash = url.indexOf('/', NAME_OFFSET);
  const path = slash === -1 ? '' : url.slice(slash);
  const name = url.slice(NAME_OFFSET, url.length - path.length);
  const key = url.slice(API.length);
  if (key.length <= MAX_USER_KEY_BYTES && !UNUSUAL.test(key)) return { name, path, key };
  const segments = key.split('/').map(segmentOfKey);
  const decoded = segments.join('/');
  const bytes = Buffer.byteLength(decoded);
  if (bytes <= MAX_USER_KEY_BYTES) return { name: segments[1] ?? '', path, key: decoded };
  throw invalidRequest(`the path: expected at most ${MAX_USER_KEY_BYTES} bytes behind ${API}, found ${bytes}`);
}

function segmentOfKey(encoded: string): string {
  const segment = decodePercent(encoded, 'the path', 'invalid_request');
  if (segment === '.' || segment === '..')
    throw invalidRequest(`the path: expected no segment "${segment}", found one`);
  return segment.replaceAll('%', '%25').replaceAll('/', '%2F');
}
