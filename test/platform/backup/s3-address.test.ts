import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import { test, type TestContext } from 'node:test';
import { AwsProfile, type Environment } from '../../../src/platform/backup/aws-profile.ts';
import { bucketUrl, locate, type S3Location } from '../../../src/platform/backup/s3-address.ts';
import { temporaryDirectory } from '../../integration/data-directory.ts';

/** Only computed: nothing is sent there. */
function urlOf(t: TestContext, config: string, variables: Environment = {}, given: S3Location = {}): string {
  const HOME = temporaryDirectory(t);
  fs.writeFileSync(path.join(HOME, 'config'), config);
  return bucketUrl('b', locate(given, new AwsProfile({ HOME, AWS_CONFIG_FILE: '~/config', ...variables })));
}

const PROFILE = '[default]\nendpoint_url = https://profile.example # ours\n';
const SERVICES = `${PROFILE}services = own
[services other]
s3 =
  endpoint_url = https://other.example
[services own]
sts =
  endpoint_url = https://sts.example
s3 =
  endpoint_url = https://services.example
`;

test('the endpoint comes from the option, the variables, the services of the profile or the profile', (t) => {
  const both = { AWS_ENDPOINT_URL: 'https://all.example', AWS_ENDPOINT_URL_S3: 'https://s3.example' };
  assert.equal(urlOf(t, SERVICES, both, { endpoint: 'https://given.example' }), 'https://given.example/b');
  assert.equal(urlOf(t, SERVICES, both), 'https://s3.example/b');
  assert.equal(urlOf(t, SERVICES, { ...both, AWS_ENDPOINT_URL_S3: '' }), 'https://all.example/b');
  assert.equal(urlOf(t, SERVICES), 'https://services.example/b');
  assert.equal(urlOf(t, SERVICES.replaceAll('s3 =', 'sqs =')), 'https://profile.example/b');
  assert.equal(urlOf(t, '[default]\ns3 =\n  endpoint_url = https://plugin.example'), 'https://plugin.example/b');
});

test('the bucket is at Amazon if nothing names a store, or if that is to be ignored', (t) => {
  const amazon = 'https://b.s3.eu-west-1.amazonaws.com';
  assert.equal(urlOf(t, '[default]\nregion = eu-west-1'), amazon);
  assert.equal(urlOf(t, PROFILE, { AWS_REGION: 'eu-west-1', AWS_IGNORE_CONFIGURED_ENDPOINT_URLS: 'true' }), amazon);
});

test('a profile that names missing services is an error', (t) => {
  assert.throws(
    () => urlOf(t, '[default]\nservices = typo'),
    /refers to the section \[services typo\], which is missing/,
  );
});

test("the addressing style of a profile counts for the profile's store, if that has a host name", (t) => {
  const config = `${PROFILE}s3 =\n  addressing_style = virtual\n`;
  assert.equal(urlOf(t, config), 'https://b.profile.example');
  assert.equal(urlOf(t, config, {}, { addressing: 'path' }), 'https://profile.example/b');
  assert.equal(urlOf(t, config, {}, { endpoint: 'https://given.example' }), 'https://given.example/b');
  assert.equal(urlOf(t, config, { AWS_ENDPOINT_URL: 'http://192.0.2.1:9000' }), 'http://192.0.2.1:9000/b');
});
