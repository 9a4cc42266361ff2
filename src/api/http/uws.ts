import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { CairnError } from '../../base/errors.js';
import type { RouteHandler } from '../../ports/http.js';

type Method = 'get' | 'head' | 'put' | 'post' | 'del' | 'patch' | 'options' | 'any';

declare const listenSocketBrand: unique symbol;
export interface ListenSocket {
  readonly [listenSocketBrand]: true;
}

export type App = {
  readonly [method in Method]: (pattern: string, handler: RouteHandler) => App;
} & {
  listen(host: string, port: number, options: number, callback: (socket: ListenSocket | false) => void): App;
  /** Ends all connections and stops listening. */
  close(): App;
  /** Time-out while a request arrives. Default in 20.57: 30. Version 20.30 always uses about 10. */
  setIdleTimeout?(seconds: number): void;
  /**
   * Time-out while the client reads an answer, and after that. A request that waits for its answer
   * is not affected (tried for 45 s).
   */
  setResponseTimeout?(seconds: number): void;
};

/** uWebSockets closes a connection after about this long without progress. */
const IDLE_TIMEOUT_SECONDS = 10;

/** Files of a server that speaks HTTPS. */
export interface HttpTls {
  readonly certFile: string;
  readonly keyFile: string;
}

interface UwsModule {
  App(): App;
  SSLApp(options: { readonly key_file_name: string; readonly cert_file_name: string }): App;
  us_listen_socket_close(socket: ListenSocket): void;
  us_socket_local_port(socket: ListenSocket): number;
  readonly LIBUS_LISTEN_EXCLUSIVE_PORT: number;
}

export interface UwsLibrary {
  readonly uws: UwsModule;
  /** For logs and the status, for example "uWebSockets.js 20.57.0". */
  readonly description: string;
}

/**
 * A percent-encoded key of 4,096 bytes takes 12,288; the rest is for headers. uWebSockets reads
 * this limit when it is loaded.
 */
const MAX_HEADER_BYTES = 20_480;

let loaded: UwsLibrary | undefined;

/**
 * Loads the newest uWebSockets that runs on this machine; the same one each time. Throws
 * `configuration` when none does.
 */
export function loadUws(): UwsLibrary {
  loaded ??= load();
  return loaded;
}

/** An app with the same time-outs in both versions of the library. */
export function makeApp(tls: HttpTls | null): App {
  const { uws } = loadUws();
  const app = tls === null ? uws.App() : uws.SSLApp({ cert_file_name: tls.certFile, key_file_name: tls.keyFile });
  app.setIdleTimeout?.(IDLE_TIMEOUT_SECONDS);
  app.setResponseTimeout?.(IDLE_TIMEOUT_SECONDS);
  return app;
}

/** The library in use and its version, for example "uWebSockets.js 20.57.0". */
export function httpLibrary(): string {
  return loadUws().description;
}

function load(): UwsLibrary {
  process.env['UWS_HTTP_MAX_HEADERS_SIZE'] ??= String(MAX_HEADER_BYTES);
  const require = createRequire(import.meta.url);
  const failures: unknown[] = [];
  for (const candidate of [loadCurrent, loadOlder]) {
    try {
      return candidate(require);
    } catch (error) {
      failures.push(error);
    }
  }
  throw new CairnError(
    'configuration',
    `the HTTP library does not run with Node.js ${process.versions.node} on this system (${system()}). ` +
      'Use Node.js 20 with glibc 2.27 or newer (Debian 12), ' +
      'or Node.js 20, 22 or 24 with glibc 2.38 or newer (Debian 13, Ubuntu 24.04)',
    { cause: new AggregateError(failures) },
  );
}

/** For example "linux x64, glibc 2.36". */
function system(): string {
  const machine = `${process.platform} ${process.arch}`;
  if (process.platform !== 'linux') return machine;
  const version = glibcVersion();
  return `${machine}, ${version === undefined ? 'no glibc: Alpine is not supported' : `glibc ${version}`}`;
}

/** undefined where there is none: on systems with musl, and on others than Linux. */
export function glibcVersion(): string | undefined {
  const report = process.report.getReport() as { header?: { glibcVersionRuntime?: string } };
  return report.header?.glibcVersionRuntime;
}

function loadCurrent(require: NodeJS.Require): UwsLibrary {
  const path = require.resolve('uWebSockets.js');
  const uws = require(path) as UwsModule;
  return { uws, description: `uWebSockets.js ${versionIn(require, dirname(path))}` };
}

/** Loads the binary directly: the package's own entry would fall back to a slow replacement. */
function loadOlder(require: NodeJS.Require): UwsLibrary {
  const manifest = require.resolve('uws-glibc227/package.json');
  const binary = `uws_${process.platform}_${process.arch}_${process.versions.modules}.node`;
  const uws = require(join(dirname(manifest), 'binaries', binary)) as UwsModule;
  return { uws, description: `uWebSockets.js ${versionIn(require, dirname(manifest))} (for glibc 2.27)` };
}

function versionIn(require: NodeJS.Require, directory: string): string {
  return (require(join(directory, 'package.json')) as { version: string }).version;
}
