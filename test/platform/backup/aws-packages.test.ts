import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { projectRoot } from '../../tidy/source-tree.js';

interface Locked {
  readonly inBundle?: boolean;
  readonly engines?: { readonly node?: string };
}

// AWS drops versions of Node.js in minor releases, and its packages depend on each other by ranges. An
// installation of Cairn's package reads no lock file, so that package contains them.
test("AWS's packages are bundled in versions that run on Node.js 20", () => {
  const lock = readFileSync(join(projectRoot(), 'package-lock.json'), 'utf8');
  const { packages } = JSON.parse(lock) as { packages: Record<string, Locked> };
  const ofAws = Object.entries(packages).filter(([path]) => /@(?:aws|aws-sdk|smithy)\/[^/]+$/.test(path));
  assert.ok(ofAws.length > 0);
  for (const [path, { inBundle, engines }] of ofAws) {
    assert.equal(inBundle, true, path);
    assert.ok(Number(/\d+/.exec(engines?.node ?? '0')![0]) <= 20, path);
  }
});
