import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import fs from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import { test, type TestContext } from 'node:test';
import { openTarget } from '../../../src/platform/backup/open-target.ts';
import type { BackupTarget } from '../../../src/ports/backup-target.ts';
import { temporaryDirectory } from '../../integration/data-directory.ts';
import { AwsServices } from './aws-services.ts';
import { setAwsVariables } from './no-aws.ts';
import { PromptClock } from './prompt-clock.ts';
import { BUCKET, CREDENTIALS, REGION, S3Server } from './s3-server.ts';

/** In all texts, HOME and SERVICES stand for the folder and the URL of the test. */
interface Machine {
  readonly variables?: Readonly<Record<string, string>>;
  readonly files?: Readonly<Record<string, string>>;
}

interface World {
  readonly store: S3Server;
  readonly services: AwsServices;
  readonly target: BackupTarget;
  readonly home: string;
}

const ROLE = 'arn:aws:iam::123456789012:role/backup';
const KEYS = `aws_access_key_id=${CREDENTIALS.accessKeyId}\naws_secret_access_key=${CREDENTIALS.secretAccessKey}\n`;
const WITH_ROLE = { files: { config: `[default]\nrole_arn=${ROLE}\nsource_profile=default\n${KEYS}` } };
const CONTAINER = { variables: { AWS_CONTAINER_CREDENTIALS_FULL_URI: 'SERVICES/container' } };

async function worldOf(t: TestContext, { variables = {}, files = {} }: Machine): Promise<World> {
  const [store, services, home] = [await S3Server.start(), await AwsServices.start(), temporaryDirectory(t)];
  t.after(() => store.close());
  t.after(() => services.close());
  const filled = (text: string): string => text.replaceAll('SERVICES', services.url).replaceAll('HOME', home);
  for (const [name, text] of Object.entries(files)) {
    fs.mkdirSync(path.dirname(path.join(home, name)), { recursive: true });
    fs.writeFileSync(path.join(home, name), filled(text));
  }
  setAwsVariables({
    HOME: home,
    AWS_CONFIG_FILE: path.join(home, 'config'),
    AWS_ENDPOINT_URL: services.url,
    AWS_EC2_METADATA_SERVICE_ENDPOINT: services.url,
    ...Object.fromEntries(Object.entries(variables).map(([name, value]) => [name, filled(value)])),
  });
  const location = { endpoint: store.endpoint, region: REGION };
  return { store, services, home, target: openTarget(`s3://${BUCKET}`, location, process.env, new PromptClock()) };
}

function isLoaded(): boolean {
  return Object.keys(createRequire(import.meta.url).cache).some((file) => file.includes('@aws-sdk'));
}

test("AWS's packages are loaded by the first request that needs them", async (t) => {
  await (await worldOf(t, { files: { config: `[default]\n${KEYS}` } })).target.list('');
  const { target } = await worldOf(t, CONTAINER);
  assert.equal(isLoaded(), false);
  await target.list('');
  assert.equal(isLoaded(), true);
});

const { accessKeyId: AccessKeyId, secretAccessKey: SecretAccessKey } = CREDENTIALS;
const PROVIDERS: Readonly<Record<string, Machine>> = {
  AssumeRole: WITH_ROLE,
  AssumeRoleWithWebIdentity: {
    variables: { AWS_ROLE_ARN: ROLE, AWS_WEB_IDENTITY_TOKEN_FILE: 'HOME/token' },
    files: { token: 'a token of Kubernetes' },
  },
  container: CONTAINER,
  ec2: { variables: { AWS_EC2_METADATA_DISABLED: 'false' } },
  process: {
    variables: { AWS_PROFILE: 'tool' },
    files: {
      config: '[profile tool]\ncredential_process = cat HOME/printed\n',
      printed: JSON.stringify({ Version: 1, AccessKeyId, SecretAccessKey, SessionToken: 'process-1' }),
    },
  },
  sso: {
    files: {
      config:
        '[default]\nsso_session=work\nsso_account_id=123456789012\nsso_role_name=backup\n' +
        `[sso-session work]\nsso_region=${REGION}\nsso_start_url=SERVICES/start\n`,
      [`.aws/sso/cache/${createHash('sha1').update('work').digest('hex')}.json`]: JSON.stringify({
        accessToken: 'of the login',
        expiresAt: new Date(Date.now() + 86_400_000),
      }),
    },
  },
};
for (const [name, machine] of Object.entries(PROVIDERS)) {
  test(`requests share the credentials of the provider ${name}`, async (t) => {
    const { store, target } = await worldOf(t, machine);
    await Promise.all([target.list(''), target.list('')]);
    await target.write('a', Buffer.from('x'));
    assert.deepEqual(store.tokens, Array(3).fill(`${name}-1`));
  });
}

test('keys in the variables count more than a role', async (t) => {
  const variables = { AWS_ACCESS_KEY_ID: AccessKeyId, AWS_SECRET_ACCESS_KEY: SecretAccessKey };
  const { services, target } = await worldOf(t, { ...WITH_ROLE, variables });
  await target.list('');
  assert.deepEqual(services.given, []);
});

test('credentials that are about to expire are replaced before the store refuses them', async (t) => {
  const { store, services, target } = await worldOf(t, WITH_ROLE);
  services.lifeMs = 30_000;
  await target.list('');
  services.lifeMs = 3_600_000;
  await target.list('');
  await target.list('');
  assert.deepEqual(store.tokens, ['AssumeRole-1', 'AssumeRole-2', 'AssumeRole-2']);
});

test('a store that refuses all credentials does not cause new ones for each request', async (t) => {
  const { services, target } = await worldOf(t, CONTAINER);
  services.revoked = Infinity;
  for (let i = 0; i < 3; i++) await assert.rejects(target.list(''), /the store does not know this access key id/);
  assert.equal(services.given.length, 2);
});

test('a request goes on with new credentials when the old ones were revoked', async (t) => {
  const { store, services, target } = await worldOf(t, CONTAINER);
  services.revoked = 1;
  await target.list('');
  assert.deepEqual(store.tokens, ['container-1', 'container-2']);
});

test('without credentials nothing is sent, the error says why, and keys that come later are found', async (t) => {
  const refused = await worldOf(t, WITH_ROLE);
  refused.services.isRefusing = true;
  await assert.rejects(refused.target.list(''), { code: 'unavailable', message: /S3 \(not this role\)/ });
  const { store, target, home } = await worldOf(t, {});
  await assert.rejects(target.list(''), {
    code: 'unavailable',
    message: /^cannot get credentials for S3 .* Set AWS_ACCESS_KEY_ID/,
  });
  assert.deepEqual([store.requests, refused.store.requests], [[], []]);
  fs.writeFileSync(path.join(home, 'config'), `[default]\n${KEYS}`);
  await target.list('');
});
