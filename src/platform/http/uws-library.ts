/**
 * Finds a build of uWebSockets.js that runs here. Its makers publish it on GitHub only, so the container image has a
 * fork (docs/operate/http-servers.md). A release of the makers that the operator has installed goes first.
 */
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { MAX_HEAD_BYTES, type RouteHandler } from '../../ports/http.ts';

declare const listenSocketBrand: unique symbol;
export interface ListenSocket {
  readonly [listenSocketBrand]: true;
}

export type App = {
  readonly [method in 'get' | 'head' | 'put' | 'post' | 'del' | 'patch' | 'any']: (
    pattern: string,
    handler: RouteHandler,
  ) => App;
} & {
  /** Calls back before it returns. */
  listen(host: string, port: number, options: number, callback: (socket: ListenSocket | false) => void): App;
  /** Ends all connections and stops listening. */
  close(): App;
};

/** The part of the makers' API that Cairn uses. Every release from 20.57 on has it. */
export interface UwsModule {
  App(): App;
  SSLApp(options: { readonly key_file_name: string; readonly cert_file_name: string }): App;
  us_listen_socket_close(socket: ListenSocket): void;
  us_socket_local_port(socket: ListenSocket): number;
  readonly LIBUS_LISTEN_EXCLUSIVE_PORT: number;
}

export interface UwsLibrary {
  readonly uws: UwsModule;
  /** Logs and the status show it, for example "uWebSockets.js 20.57.0". */
  readonly description: string;
  /** The name in its package.json. */
  readonly packageName: string;
}

export interface UwsSearch {
  /** Null: none runs here. */
  readonly library: UwsLibrary | null;
  /** Why a release of the makers that is installed is not used; '' otherwise. */
  readonly passedOver: string;
}

export const MAKERS_PACKAGE = 'uWebSockets.js';
/** Versions 20.x are compared by their x. */
const OLDEST_USABLE = 57;

const require = createRequire(import.meta.url);

/**
 * `folders`: where to look for the makers' release. Default: wherever Node.js looks for packages.
 */
export function findUws(folders: readonly string[] = require.resolve.paths(MAKERS_PACKAGE) ?? []): UwsSearch {
  // The library reads this when it is loaded.
  process.env['UWS_HTTP_MAX_HEADERS_SIZE'] ??= String(MAX_HEAD_BYTES);
  let passedOver = '';
  // The fork is installed under the makers' name, but has its own in package.json.
  for (const directory of folders.map((folder) => join(folder, MAKERS_PACKAGE))) {
    try {
      if (!existsSync(directory) || manifestIn(directory).name !== MAKERS_PACKAGE) continue;
      return { library: load(directory), passedOver: '' };
    } catch (error) {
      passedOver ||= `${directory} is not used: ${(error as Error).message.split('\n')[0]}`;
    }
  }
  try {
    return { library: load(dirname(require.resolve(MAKERS_PACKAGE))), passedOver };
  } catch {
    // The fork is not installed, has no binary for this Node.js, or needs a newer glibc.
    return { library: null, passedOver };
  }
}

function load(directory: string): UwsLibrary {
  const { name, version } = manifestIn(directory);
  const [major, minor = 0] = version.split('.').map(Number);
  if (major !== 20 || minor < OLDEST_USABLE)
    throw new Error(
      `this version of uWebSockets.js is not supported: expected 20.${OLDEST_USABLE} or a later 20.x, found ${version}`,
    );
  return {
    uws: require(join(directory, 'uws.js')) as UwsModule,
    description: `uWebSockets.js ${version}`,
    packageName: name,
  };
}

function manifestIn(directory: string): { readonly name: string; readonly version: string } {
  return require(join(directory, 'package.json')) as { name: string; version: string };
}

/** undefined where there is none: on systems with musl, and on others than Linux. */
export function glibcVersion(): string | undefined {
  const report = process.report.getReport() as { header?: { glibcVersionRuntime?: string } };
  return report.header?.glibcVersionRuntime;
}
