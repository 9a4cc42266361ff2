import { CairnError } from '../../base/errors.ts';
import type { Http } from '../../ports/http.ts';
import type { HttpOptions } from './http-options.ts';
import { NodeHttp } from './node-http.ts';
import { UwsHttp } from './uws-http.ts';
import { findUws, glibcVersion, MAKERS_PACKAGE, type UwsLibrary, type UwsSearch } from './uws-library.ts';

/** The server of the data port. */
export interface ChosenServer {
  /** Names the server, for example "uWebSockets.js 20.57.0" or "node:net of Node.js 26.1.0". */
  readonly description: string;
  readonly reason: string;
  make(options: HttpOptions): Http;
}

/** Throws `configuration` if `wanted` is `uws` and no build of it runs here. */
export function chooseServer(wanted: 'auto' | 'uws' | 'node', find: () => UwsSearch = findUws): ChosenServer {
  if (wanted === 'node') return nodeServer('--http-server node asks for it');
  const { library, passedOver } = find();
  const also = passedOver === '' ? '' : `; ${passedOver}`;
  if (library === null) {
    const missing = `no build of uWebSockets.js is installed for Node.js ${process.versions.node} on ${system()}${also}`;
    if (wanted === 'auto') return nodeServer(missing);
    const remedy = 'Use --http-server auto, or install a build as docs/operate/http-servers.md describes';
    throw new CairnError('configuration', `--http-server uws: ${missing}. ${remedy}`);
  }
  const why = wanted === 'uws' ? '--http-server uws asks for it' : 'it is the default where it loads';
  return {
    description: library.description,
    reason: `${why}; ${origin(library)}${also}`,
    make: (options) => new UwsHttp(library.uws, options),
  };
}

function nodeServer(reason: string): ChosenServer {
  const description = `node:net of Node.js ${process.versions.node}`;
  return { description, reason, make: (options) => new NodeHttp(options) };
}

function origin({ packageName }: UwsLibrary): string {
  return packageName === MAKERS_PACKAGE ? 'this is the official release' : `this build is from ${packageName}`;
}

/** Names this system, for example "linux x64, glibc 2.36". */
function system(): string {
  const machine = `${process.platform} ${process.arch}`;
  if (process.platform !== 'linux') return machine;
  const version = glibcVersion();
  return `${machine}, ${version === undefined ? 'no glibc' : `glibc ${version}`}`;
}
