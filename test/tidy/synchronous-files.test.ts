// A synchronous file call stops all requests and Raft's heartbeats. So each file that makes such calls is listed here,
// under the reason why it may. `test/platform/main-thread-files.system.test.ts` watches a running node.

import assert from 'node:assert/strict';
import test from 'node:test';
import { scan } from './scan.ts';
import { projectRoot, readSourceTree } from './source-tree.ts';

/** Calls of `node:fs` and `node:child_process`, Cairn's wrappers of them, and the blocking half of a `Disk`. */
const SYNCHRONOUS_CALL =
  /\b(?!(?:gunzip|gzip|hkdf|randomFill|compress|uncompress)Sync)[a-z]\w*Sync\(|\b(?:readSystemFile|readUserBytes|readTextFile|syncIfPossible|descriptorLimit|readCheckedJson|replaceCheckedJson|replaceKeptJson|writeIdentity)\(|\.blocking\b/;
/** These programs are not a running node. */
const OTHER_PROGRAMS = /^src\/(?:cli|testing|console|plugins\/(?:models|runtime)|server\/(?:salvage|node\/format-1))\//;

const ALLOWED: Readonly<Record<string, readonly string[]>> = {
  'they define the calls': [
    'encoding/codec/checked-json',
    'encoding/codec/kept-json',
    'platform/disk/disk-space',
    'platform/disk/node-disk',
    'platform/disk/user-files',
    'platform/disk/user-text',
    'ports/file-io',
  ],
  'they run on other threads': [
    'storage/engine/block-reader/read-loop',
    'storage/engine/jobs/sync-block-source',
    'storage/engine/jobs/table-writer',
    'storage/engine/pages/page-blocks',
    'storage/log/write-loop',
  ],
  'they run while the node starts, or reopens after a split': [
    'main',
    'platform/child-processes/process-list',
    'platform/http/console-folder',
    'platform/http/uws-library',
    'platform/network/certificates',
    'platform/plugins/plugin-module',
    'platform/process/allocator',
    'platform/process/machine-limits',
    'platform/process/optional-package',
    'platform/process/signals',
    'platform/secrets/password-file',
    'platform/secrets/read-keys',
    'platform/secrets/token-file',
    'platform/threads/block-reader-thread',
    'platform/threads/thread-code',
    'replication/cluster/members/copies/runs-file',
    'replication/cluster/members/join-cluster',
    'server/config/config-file',
    'server/config/earlier-reading',
    'server/config/parsers',
    'server/node/claim-identity',
    'server/node/discover-options',
    'server/node/integrity/directory-wait',
    'server/node/integrity/scrub',
    'server/node/local-node',
    'server/node/node',
    'server/node/upgrade-data',
    'storage/engine/open-tree',
    'storage/log/log',
    'storage/log/recovery',
    'storage/log/scan-log',
    'storage/log/spare-keys',
    'storage/log/start',
    'storage/space/ballast',
    'storage/space/disk-space',
  ],
  'they use no disk, and take constant time': [
    'platform/disk/descriptor-reserve',
    'platform/network/plain-sockets',
    'platform/plugins/memory-guard',
    'platform/process/line-output',
  ],
  'a rare event changes a small metadata file': [
    'database/access/access',
    'database/access/users-mark',
    'database/splits/participant',
    'platform/disk/data-directory-lock',
    'platform/secrets/admin-token',
    'replication/cluster/members/node-identity',
    'replication/cluster/members/peer-bindings',
    'replication/groups/recovery/repairs',
    'server/node/integrity/metadata-check',
    'server/node/key-rotation',
    'server/node/keys-in-use',
    'server/node/lost-disk',
    'server/node/peer-links',
  ],
  'an S3 target is opened, or its credentials have failed': ['platform/backup/aws-profile'],
};

test('only the listed files of a node make synchronous file calls', () => {
  const callers = [...readSourceTree(projectRoot())]
    .filter(([file]) => file.startsWith('src/') && !OTHER_PROGRAMS.test(file))
    .filter(([, source]) => SYNCHRONOUS_CALL.test(scan(source).code))
    .map(([file]) => file.slice('src/'.length, -'.ts'.length));
  assert.deepEqual(callers.sort(), Object.values(ALLOWED).flat().sort());
});
