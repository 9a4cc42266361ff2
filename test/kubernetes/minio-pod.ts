import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { missing, pathOf } from '../deploy/tool.ts';
import type { Scenario } from './scenario.ts';

/** MinIO treats the folder `backups` as a bucket. */
const SCRIPT = `until [ -x /tmp/minio ]; do sleep 1; done
mkdir -p /tmp/store/backups
exec /tmp/minio server /tmp/store`;

/** Runs this machine's MinIO in a pod, so that the test needs no second image. Writes the guide's file `s3.env`. */
export async function startMinio(scenario: Scenario): Promise<void> {
  const { namespace, directory, image } = scenario;
  assert.equal(missing('minio'), false);
  const [user, password] = ['cairn-test', randomUUID()];
  const variables = { MINIO_ROOT_USER: user, MINIO_ROOT_PASSWORD: password, MINIO_BROWSER: 'off', MINIO_UPDATE: 'off' };
  await namespace.createPod('minio', {
    image: `${image.repository}:${image.tag}`,
    command: ['sh', '-ec', SCRIPT],
    env: Object.entries({ ...variables, HOME: '/tmp' }).map(([name, value]) => ({ name, value })),
  });
  symlinkSync(pathOf('minio'), join(directory, 'minio'));
  await scenario.shell("kubectl exec -i minio -- sh -c 'cat > /tmp/minio && chmod +x /tmp/minio' < minio");
  await namespace.untilLogged('minio', /API: /);
  const address = await namespace.kubectl('get pod minio -o jsonpath={.status.podIP}');
  const lines = [
    `AWS_ACCESS_KEY_ID=${user}`,
    `AWS_SECRET_ACCESS_KEY=${password}`,
    `AWS_ENDPOINT_URL=http://${address}:9000`,
    'AWS_EC2_METADATA_DISABLED=true',
  ];
  writeFileSync(join(directory, 's3.env'), lines.join('\n'));
}
