import fs from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { FolderTarget } from '../../../src/platform/backup/folder-target.ts';
import { S3Target } from '../../../src/platform/backup/s3-target.ts';
import { NodeClock } from '../../../src/platform/node-clock.ts';
import { NodeRandom } from '../../../src/platform/node-random.ts';
import { MemoryTarget } from '../../../sim/ports/memory-target.ts';
import { placeConformance } from './target-conformance.ts';
import { always, BUCKET, CREDENTIALS, REGION, S3Server } from './s3-server.ts';

placeConformance('a folder', async () => {
  const folder = await fs.mkdtemp(path.join(os.tmpdir(), 'cairn-backup-'));
  return {
    target: new FolderTarget(folder, new NodeClock()),
    other: new FolderTarget(folder, new NodeClock()),
    close: () => fs.rm(folder, { recursive: true }),
  };
});

for (const prefix of ['', 'Kopien & mehr/50% (a+b)!*/é']) {
  placeConformance(`S3 with prefix "${prefix}"`, async () => {
    const server = await S3Server.start();
    const options = {
      bucket: BUCKET,
      prefix,
      endpoint: server.endpoint,
      region: REGION,
      credentials: always(CREDENTIALS),
    };
    const open = (): S3Target => new S3Target({ ...options, clock: new NodeClock(), random: new NodeRandom() });
    return { target: open(), other: open(), close: () => server.close() };
  });
}

placeConformance('memory', async () => {
  const target = new MemoryTarget();
  return { target, other: new MemoryTarget({ files: target.files }), close: async () => {} };
});
