import '../../platform/backup/no-aws.ts';
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { TargetReach, type TargetReachOptions } from '../../../src/streams/backup/write/target-reach.ts';
import { AwsProfile } from '../../../src/platform/backup/aws-profile.ts';
import { openTarget } from '../../../src/platform/backup/open-target.ts';
import { temporaryDirectory } from '../../integration/data-directory.ts';

const CONFIG = `[default] # ours
endpoint_url = http://127.0.0.1:1
services = own
role_arn = arn:aws:iam::1:role/other
aws_access_key_id = id
aws_secret_access_key = #secret
[services own]
s3 =
  endpoint_url = http://127.0.0.1:2
`;

// Only computed: nothing is sent.
test('a backup that an earlier version has started keeps its store and its keys', (t) => {
  const HOME = temporaryDirectory(t);
  const environment = { HOME, AWS_CONFIG_FILE: join(HOME, 'config') };
  writeFileSync(environment.AWS_CONFIG_FILE, CONFIG);
  const open: TargetReachOptions['openTarget'] = (address, settings) => openTarget(address, settings, environment);
  const reach = new TargetReach({ openTarget: open } as TargetReachOptions);
  const plan = { address: 's3://backups/shop', settings: {} };
  assert.equal(reach.open(plan).endpoint, 'http://127.0.0.1:1');
  assert.equal(reach.open({ ...plan, version: 2 }).endpoint, 'http://127.0.0.1:2');
  const ignoring = { ...environment, AWS_IGNORE_CONFIGURED_ENDPOINT_URLS: 'true' };
  const profile = new AwsProfile(ignoring, { hasBasicProfile: true });
  assert.deepEqual(
    [profile.endpoint(), profile.hasRole, profile.keys[1].secretAccessKey],
    ['http://127.0.0.1:1', false, '#secret'],
  );
});
