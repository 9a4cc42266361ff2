// Public test suites are other people's data, and are not in the repository. test/README.md says
// where they come from.
import fs from 'node:fs';
import path from 'node:path';
import { projectRoot } from '../../tidy/source-tree.ts';

export const PUBLIC_DATA = path.resolve(
  projectRoot(),
  process.env['CAIRN_TEST_CONFORMANCE'] || '../shared/conformance',
);

/** The `skip` option of a test that reads these folders of the public data. */
export function lacksPublicData(...folders: string[]): string | false {
  const absent = folders.find((folder) => !fs.existsSync(path.join(PUBLIC_DATA, folder)));
  return (
    absent !== undefined && `${path.join(PUBLIC_DATA, absent)} is missing; CAIRN_TEST_CONFORMANCE names its parent`
  );
}
