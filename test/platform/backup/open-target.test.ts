import assert from 'node:assert/strict';
import fs from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { test } from 'node:test';
import type { Environment } from '../../../src/platform/backup/aws-profile.ts';
import type { TargetSettings } from '../../../src/ports/backup-target.ts';
import { openTarget } from '../../../src/platform/backup/open-target.ts';
import { BUCKET, CREDENTIALS, REGION, S3Server } from './s3-server.ts';

const { accessKeyId, secretAccessKey } = CREDENTIALS;
const NOWHERE = { HOME: '/nonexistent' };

test('a path and a file URL open a folder, with its absolute path as address', () => {
  assert.equal(openTarget('/mnt/backup/', {}, NOWHERE).address, '/mnt/backup');
  assert.equal(openTarget('file:///mnt/my%20backup', {}, NOWHERE).address, '/mnt/my backup');
  assert.equal(openTarget('backup', {}, NOWHERE).address, path.resolve('backup'));
});

test('an address of S3 opens a bucket', () => {
  const open = (address: string): string => openTarget(address, CREDENTIALS, NOWHERE).address;
  assert.equal(open('s3://bucket'), 's3://bucket');
  assert.equal(open('s3://bucket/a/b/'), 's3://bucket/a/b');
});

const WRONG: readonly (readonly [string, TargetSettings, RegExp])[] = [
  ['', {}, /expected s3:\/\/bucket\/prefix or a folder, found ""/],
  ['gs://bucket/a', {}, /expected s3:\/\/bucket\/prefix or a folder, found "gs:\/\/bucket\/a"/],
  ['https://store.example/bucket', {}, /or a folder/],
  ['file://server/share', {}, /without a host/],
  ['/mnt/backup', { region: 'eu-west-1' }, /expected region to be given only with s3:/],
  ['s3://', CREDENTIALS, /expected s3:\/\/bucket\/prefix/],
  ['s3:///a', CREDENTIALS, /expected s3:\/\/bucket\/prefix/],
  ['s3://bucket?region=x', CREDENTIALS, /options in the URL/],
  ['s3://bucket/a/../../other', CREDENTIALS, /expected a prefix without/],
  ['s3://bucket/a//b', CREDENTIALS, /expected a prefix without/],
  ['s3://bucket', { ...CREDENTIALS, endpoint: 'localhost:9000' }, /expected an endpoint such as https:/],
  ['s3://bucket', { ...CREDENTIALS, endpoint: 'ftp://a' }, /expected an endpoint such as https:/],
  ['s3://bucket', { secretAccessKey }, /found no access key id$/],
  ['s3://bucket', { ...CREDENTIALS, addressing: 'host' }, /expected the addressing style path or virtual/],
  ['s3://bucket', { ...CREDENTIALS, addressing: 'virtual', endpoint: 'http://[::1]:9' }, /with a host name/],
  ['s3://bucket', { accessKeyId }, /found no secret access key/],
];
for (const [address, settings, message] of WRONG) {
  test(`"${address}" with ${Object.keys(settings).join(', ') || 'no settings'} is refused: ${message.source}`, () => {
    assert.throws(() => openTarget(address, settings, NOWHERE), { code: 'configuration', message });
  });
}

test('credentials in an address or an endpoint are refused and not shown', () => {
  const attempts = [
    () => openTarget('s3://someid:somesecret@bucket/a', {}, NOWHERE),
    () => openTarget('ftp://someid:somesecret@host/a', {}, NOWHERE),
    () => openTarget('s3://bucket', { ...CREDENTIALS, endpoint: 'https://someid:somesecret@host' }, NOWHERE),
  ];
  for (const attempt of attempts) {
    assert.throws(attempt, ({ code, message }: Error & { code?: string }) => {
      assert.equal(code, 'configuration');
      return message.includes('(hidden)@') && !message.includes('some');
    });
  }
});

/** Opens the target in a home with these files, and uses it. */
async function tryPlace(
  settings: TargetSettings,
  environment: Environment,
  files: Readonly<Record<string, string>> = {},
): Promise<void> {
  const home = await fs.mkdtemp(path.join(os.tmpdir(), 'cairn-home-'));
  const server = await S3Server.start();
  try {
    await fs.mkdir(path.join(home, '.aws'));
    for (const [name, text] of Object.entries(files))
      await fs.writeFile(path.join(home, '.aws', name), text.replace('ENDPOINT', server.endpoint));
    const variables = Object.entries(environment).map(([name, value]) => [
      name,
      value?.replace('ENDPOINT', server.endpoint),
    ]);
    const target = openTarget(`s3://${BUCKET}/p`, settings, { HOME: home, ...Object.fromEntries(variables) });
    await target.write('a', Buffer.from('x'));
    assert.deepEqual([...server.objects.keys()], ['p/a']);
  } finally {
    await server.close();
    await fs.rm(home, { recursive: true });
  }
}

const VARIABLES = { AWS_ENDPOINT_URL: 'ENDPOINT', AWS_REGION: REGION };
const KEYS = `aws_access_key_id = ${accessKeyId}\naws_secret_access_key=${secretAccessKey}\n`;

test('the environment gives what the settings lack', async () => {
  const keys = { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey };
  await tryPlace({}, { ...VARIABLES, ...keys });
  await tryPlace({ accessKeyId }, { ...VARIABLES, AWS_SECRET_ACCESS_KEY: secretAccessKey });
  await tryPlace(
    {},
    { ...VARIABLES, ...keys, AWS_ENDPOINT_URL: 'http://127.0.0.1:1', AWS_ENDPOINT_URL_S3: 'ENDPOINT' },
  );
});

test('the secret and the token of another key are not used', async () => {
  const other = { AWS_ACCESS_KEY_ID: 'OTHER', AWS_SECRET_ACCESS_KEY: 'other', AWS_SESSION_TOKEN: 'other' };
  await tryPlace(CREDENTIALS, { ...VARIABLES, ...other });
  await tryPlace({ accessKeyId }, { ...VARIABLES, ...other }, { credentials: `[default]\n${KEYS}` });
});

test('the files of the AWS command line give the rest, by profile', async () => {
  const config =
    `# a comment\n[default]\nregion = wrong\n\n[profile cairn]\nregion = ${REGION}\nendpoint_url = ENDPOINT\n` +
    `s3 =\n  region = nested\n[profile z]\nregion = wrong\n`;
  const credentials = `[default]\r\naws_access_key_id = OTHER\r\n[cairn]\r\n${KEYS.replaceAll('\n', '\r\n')}`;
  await tryPlace({}, { AWS_PROFILE: 'cairn' }, { config, credentials });
  await tryPlace({}, {}, { config: `[default]\nregion=${REGION}\nendpoint_url=ENDPOINT\n${KEYS}` });
});

test('keys that are renewed in a file are read again when the old ones are refused', async () => {
  const folder = await fs.mkdtemp(path.join(os.tmpdir(), 'cairn-keys-'));
  const server = await S3Server.start();
  try {
    const file = path.join(folder, 'keys');
    const [old, renewed] = [`[default]\n${KEYS}`.replace(accessKeyId, 'EXPIRED'), `[default]\n${KEYS}`];
    await fs.writeFile(file, old);
    const target = openTarget(
      `s3://${BUCKET}/p`,
      { endpoint: server.endpoint, region: REGION },
      {
        ...NOWHERE,
        AWS_SHARED_CREDENTIALS_FILE: file,
      },
    );
    await assert.rejects(target.write('a', Buffer.from('x')), /the store does not know this access key id/);
    await fs.writeFile(file, '[default]');
    await assert.rejects(target.write('a', Buffer.from('x')), { code: 'unavailable' });
    await fs.writeFile(file, renewed);
    await target.write('a', Buffer.from('x'));
    assert.deepEqual([...server.objects.keys()], ['p/a']);
  } finally {
    await server.close();
    await fs.rm(folder, { recursive: true });
  }
});

test('a file with credentials that can not be read is named', async () => {
  const environment = { ...NOWHERE, AWS_SHARED_CREDENTIALS_FILE: os.tmpdir() };
  const message = new RegExp(`cannot read the S3 settings in ${os.tmpdir()}: EISDIR`);
  assert.throws(() => openTarget('s3://bucket', {}, environment), { code: 'configuration', message });
});
