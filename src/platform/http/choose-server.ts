import { CairnError } from '../../base/errors.ts';
import type { Http } from '../../ports/http.ts';
import type { HttpOptions } from './http-options.ts';
import { NodeHttp } from './node-http.ts';
import { UwsHttp } from './uws-http.ts';
import { findUws, type UwsSearch } from './uws-library.ts';

/** The library rejects HTTP/1.0 without telling the node, so the node can name the remedy only in advance. */
const UWS_LIMITS = 'clients that use HTTP/1.0 or pipelining need --http-server node';

/** The server of the data port. */
export interface ChosenServer {
  /** Names the server, for example "uWebSockets.js 20.69.0" or "node:net of Node.js 26.1.0". */
  readonly description: string;
  readonly reason: string;
  make(options: HttpOptions): Http;
}

/** Throws `configuration` if `wanted` is `uws` and the library does not load. */
export function chooseServer(wanted: 'auto' | 'uws' | 'node', find: () => UwsSearch = findUws): ChosenServer {
  if (wanted === 'node') return nodeServer('--http-server node asks for it');
  const found = find();
  if (found.library === null) {
    if (wanted === 'auto') return nodeServer(found.problem);
    const remedy = 'Use --http-server auto, or install the library as docs/operate/http-servers.md describes';
    throw new CairnError('configuration', `--http-server uws: ${found.problem}. ${remedy}`);
  }
  const { uws, description } = found.library;
  const why = wanted === 'uws' ? '--http-server uws asks for it' : 'it is the default';
  return { description, reason: `${why}; ${UWS_LIMITS}`, make: (options) => new UwsHttp(uws, options) };
}

function nodeServer(reason: string): ChosenServer {
  const description = `node:net of Node.js ${process.versions.node}`;
  return { description, reason, make: (options) => new NodeHttp(options) };
}
