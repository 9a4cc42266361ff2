import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { buildCommit } from '../../bench/runner/commit-build.js';
import { featuresOf, HIGHEST_VERSION, type Feature } from '../../src/base/versions.js';
import { CairnClient } from '../../src/client/index.js';
import { projectRoot } from '../tidy/source-tree.js';
import type { Release } from './releases.js';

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

export function hasFeature({ version }: Pick<Build, 'version'>, feature: Feature): boolean {
  return version !== null && featuresOf(version).has(feature);
}

export function clientUrl(root: string): string {
  return pathToFileURL(join(root, 'dist/src/client/index.js')).href;
}
