import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { buildCommit } from '../../bench/runner/commit-build.ts';
import { HIGHEST_VERSION } from '../../src/base/versions.ts';
import { CairnClient } from '../../src/client/index.ts';
import { projectRoot } from '../tidy/source-tree.ts';
import type { Release } from './releases.ts';

/** The cluster version from which a release has a feature that these tests use. */
const FIRST_VERSIONS = {
  indexes: 8,
  feeds: 10,
  'encrypted-backups': 11,
  mirrors: 12,
  'built-in-http-server': 12,
  etcd: 14,
  splits: 16,
  /** Today's build runs beside the release, and opens its directories without `--upgrade-data`. */
  'rolling-upgrade': 20,
  'plain-edges-on-request': 21,
} as const;

/** A Cairn that can run: a release, or today's. */
export interface Build {
  readonly name: string;
  /** The folder with its dist/. */
  readonly root: string;
  readonly version: Release['version'];
  /** It has today's type, but only the calls of its time. */
  readonly Client: typeof CairnClient;
}

export const TODAY: Build = {
  name: "today's build",
  root: projectRoot(),
  version: HIGHEST_VERSION,
  Client: CairnClient,
};

/** Throws NoBuildError if the release can't be built on this machine. */
export async function buildOf(release: Release): Promise<Build> {
  const root = await buildCommit(release.commit);
  const client = (await import(clientUrl(root))) as { CairnClient: typeof CairnClient };
  return { name: release.name, root, version: release.version, Client: client.CairnClient };
}

export function hasFeature({ version }: Pick<Build, 'version'>, feature: keyof typeof FIRST_VERSIONS): boolean {
  return version !== null && version >= FIRST_VERSIONS[feature];
}

/** The first releases need uWebSockets.js, which loads on the Node.js 24 that `.ci/release` installs. */
export function nodeJsOf(build: Build): string {
  const cache = process.env['XDG_CACHE_HOME'] || join(homedir(), '.cache');
  const old = join(cache, 'cairn/tools/nodejs24-glibc2.39/bin/node');
  return !hasFeature(build, 'built-in-http-server') && existsSync(old) ? old : process.execPath;
}

export function clientUrl(root: string): string {
  return pathToFileURL(join(root, 'dist/src/client/index.js')).href;
}
