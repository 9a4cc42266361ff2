/**
 * Loads uWebSockets.js. It is an optional dependency, because its makers publish it only on GitHub, and only for some
 * systems (docs/operate/http-servers.md).
 */
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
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

/** The part of the makers' API that Cairn uses. */
export interface UwsModule {
  App(): App;
  SSLApp(options: { readonly key_file_name: string; readonly cert_file_name: string }): App;
  us_listen_socket_close(socket: ListenSocket): void;
  us_socket_local_port(socket: ListenSocket): number;
  readonly LIBUS_LISTEN_EXCLUSIVE_PORT: number;
}

export interface UwsLibrary {
  readonly uws: UwsModule;
  /** Logs and the status show it, for example "uWebSockets.js 20.69.0". */
  readonly description: string;
}

/** `problem` is one line that says why the library cannot be used. */
export type UwsSearch = { readonly library: UwsLibrary } | { readonly library: null; readonly problem: string };

const PACKAGE = 'uWebSockets.js';
/** Earlier releases may lose bytes of a large write to a slow client. */
const MIN_MINOR_VERSION = 69;

const require = createRequire(import.meta.url);

/** Takes the library from the first of `folders` that has it. Default: wherever Node.js looks for packages. */
export function findUws(folders: readonly string[] = require.resolve.paths(PACKAGE) ?? []): UwsSearch {
  const directory = folders.map((folder) => join(folder, PACKAGE)).find((each) => existsSync(join(each, 'uws.js')));
  if (directory === undefined) return { library: null, problem: `${PACKAGE} is not installed` };
  try {
    return { library: load(directory) };
  } catch (error) {
    return { library: null, problem: `${directory} is not used: ${causeOf(error as Error)}` };
  }
}

function load(directory: string): UwsLibrary {
  const { version } = require(join(directory, 'package.json')) as { version: string };
  const [major, minor = 0] = version.split('.').map(Number);
  if (major !== 20 || minor < MIN_MINOR_VERSION)
    throw new Error(`expected version 20.${MIN_MINOR_VERSION} or a later 20.x, found ${version}`);
  // The library reads this when it is loaded.
  process.env['UWS_HTTP_MAX_HEADERS_SIZE'] ??= String(MAX_HEAD_BYTES);
  return { uws: require(join(directory, 'uws.js')) as UwsModule, description: `${PACKAGE} ${version}` };
}

/** Whatever has failed, the library's message lists the supported systems. The cause follows after an empty line. */
function causeOf({ message }: Error): string {
  const [first, cause = first!] = message.split('\n\n');
  return cause.split('\n')[0]!.replace(/^Error: /, '');
}

/** undefined where there is none: on systems with musl, and on others than Linux. */
export function glibcVersion(): string | undefined {
  const report = process.report.getReport() as { header?: { glibcVersionRuntime?: string } };
  return report.header?.glibcVersionRuntime;
}
