import assert from 'node:assert/strict';
import http from 'node:http';
import https from 'node:https';
import { test, type TestContext } from 'node:test';
import { inspect } from 'node:util';
import { S3Target, type S3TargetOptions } from '../../../src/platform/backup/s3-target.ts';
import { NodeRandom } from '../../../src/platform/node-random.ts';
import { serve } from '../http/test-server.ts';
import { PromptClock } from './prompt-clock.ts';
import { always, BUCKET, CREDENTIALS, REGION, S3Server, type S3Fault } from './s3-server.ts';

interface World {
  readonly server: S3Server;
  readonly clock: PromptClock;
  readonly target: S3Target;
  open(options: Partial<S3TargetOptions>): S3Target;
}

async function withStore(body: (world: World) => Promise<void>): Promise<void> {
  const server = await S3Server.start();
  const clock = new PromptClock();
  const { endpoint } = server;
  const common = { bucket: BUCKET, prefix: 'p', endpoint, region: REGION, credentials: always(CREDENTIALS) };
  const open = (options: Partial<S3TargetOptions>): S3Target =>
    new S3Target({ ...common, clock, random: new NodeRandom(), ...options });
  server.onHanging = () => clock.exceedLimits();
  try {
    await body({ server, clock, target: open({}), open });
  } finally {
    await server.close();
  }
}

const BYTES = Buffer.from('some bytes');
const PASSING: readonly S3Fault[] = [
  'hangs',
  'answers-500',
  'answers-429',
  'answers-307',
  'cuts-its-answer',
  'loses-its-answer',
];

for (const fault of PASSING) {
  test(`each call succeeds behind a request that the store ${fault.replaceAll('-', ' ')}`, () =>
    withStore(async ({ server, target }) => {
      const fail = (): void => void server.faults.push(fault, fault);
      fail();
      await target.write('a', BYTES);
      fail();
      assert.deepEqual(Buffer.from((await target.read('a'))!), BYTES);
      fail();
      assert.deepEqual(await target.list(''), [{ name: 'a', bytes: BYTES.length }]);
      fail();
      await target.remove('a');
      assert.equal(server.objects.size, 0);
      assert.deepEqual(server.faults, []);
    }));
}

test('create knows whose file it is when answers were lost', () =>
  withStore(async ({ server, target, open }) => {
    server.faultyMethod = 'PUT';
    server.faults.push('answers-500', 'loses-its-answer');
    assert.equal(await target.create('a', BYTES), true);
    server.faults.push('loses-its-answer', 'loses-its-answer');
    const created = await Promise.all([target.create('b', BYTES), open({}).create('b', BYTES)]);
    assert.deepEqual(created.sort(), [false, true]);
    assert.deepEqual(server.faults, []);
  }));

test('create works with a store that knows no conditions', () =>
  withStore(async ({ server, target }) => {
    server.refusesConditions = true;
    assert.deepEqual([await target.create('a', BYTES), await target.create('a', Buffer.from('x'))], [true, false]);
    assert.deepEqual(Buffer.from((await target.read('a'))!), BYTES);
  }));

test('a store that stays broken is an error after five attempts with growing pauses', () =>
  withStore(async ({ server, clock, target }) => {
    server.faults.push(...Array.from({ length: 5 }, (): S3Fault => 'answers-500'));
    await assert.rejects(target.read('a'), { code: 'unavailable', message: /^s3:\/\/cairn-test\/p: .*status 500/ });
    assert.equal(server.requests.length, 5);
    assert.equal(clock.pausesMs.length, 4);
    for (const [i, pauseMs] of clock.pausesMs.entries())
      assert.ok(pauseMs >= 100 * 2 ** i && pauseMs <= 200 * 2 ** i, `pause ${i}: ${pauseMs} ms`);
    server.faults.push(...Array.from({ length: 5 }, (): S3Fault => 'hangs'));
    await assert.rejects(target.read('a'), {
      code: 'unavailable',
      message: /the request to 127.* failed: it timed out$/,
    });
  }));

const REFUSALS: readonly (readonly [string, Partial<S3TargetOptions>, RegExp])[] = [
  [
    'a key id that is not known',
    { credentials: always({ ...CREDENTIALS, accessKeyId: 'ANOTHERKEY' }) },
    /the store does not know this access key id/,
  ],
  [
    'a wrong secret',
    { credentials: always({ ...CREDENTIALS, secretAccessKey: 'wrongsecret' }) },
    /the secret access key does not match the access key id/,
  ],
  ['a missing bucket', { bucket: 'nothing-here' }, /the bucket nothing-here does not exist/],
  ['another region', { region: 'us-east-1' }, /the region us-east-1 is wrong for this bucket; use region eu-test-1/],
  ['no region', { region: undefined }, /the region us-east-1 is wrong for this bucket; use region eu-test-1/],
];
for (const [name, options, message] of REFUSALS) {
  test(`${name} is refused at once, with what to do`, () =>
    withStore(async ({ server, open }) => {
      const target = open(options);
      const calls: readonly (() => Promise<unknown>)[] = [
        () => target.list(''),
        () => target.read('a'),
        () => target.write('a', BYTES),
        () => target.create('a', BYTES),
        () => target.remove('a'),
      ];
      for (const call of calls) await assert.rejects(call, { code: 'unavailable', message });
      assert.equal(server.requests.length, calls.length);
    }));
}

test('a clock that is wrong is named with its difference', () =>
  withStore(async ({ open }) => {
    class LateClock extends PromptClock {
      override wallMs(): number {
        return super.wallMs() - 3_600_000;
      }
    }
    const message = /rejects the time of this node's clock; it is 60 minutes behind that of the store/;
    await assert.rejects(open({ clock: new LateClock() }).list(''), { code: 'unavailable', message });
  }));

test('a full store is told apart', () =>
  withStore(async ({ server, target }) => {
    server.faults.push('is-full');
    await assert.rejects(target.write('a', BYTES), {
      code: 'disk_full',
      message: /the store is full.* \(status 507/,
    });
  }));

test('an endpoint that is no store is an error, not an empty backup', () =>
  withStore(async ({ server, target }) => {
    server.faults.push('answers-html');
    await assert.rejects(target.list(''), {
      code: 'unavailable',
      message: /\(text\/html\) is not an S3 object listing/,
    });
  }));

test('a proxy that answers 404 says nothing about a file', () =>
  withStore(async ({ server, target }) => {
    await target.write('a', BYTES);
    server.faults.push('answers-404', 'answers-404');
    const expected = { code: 'unavailable', message: /\(status 404/ };
    await assert.rejects(target.read('a'), expected);
    await assert.rejects(target.create('a', BYTES), expected);
    assert.deepEqual(Buffer.from((await target.read('a'))!), BYTES);
    assert.equal(await target.read('b'), null);
  }));

test('a store that can not be reached is named with the reason', () =>
  withStore(async ({ open }) => {
    const gone = await S3Server.start();
    const target = open({ endpoint: gone.endpoint });
    await gone.close();
    const message = /^s3:\/\/cairn-test\/p: the request to 127.0.0.1:\d+ failed: .*ECONNREFUSED/;
    await assert.rejects(target.list(''), { code: 'unavailable', message });
  }));

test('no error and no log shows credentials, even if the store sends them back', () =>
  withStore(async ({ server, target, open }) => {
    const other = { ...CREDENTIALS, sessionToken: 'tokenofthetest' };
    const places = [
      target,
      open({ bucket: 'nothing-here', credentials: always(other) }),
      open({ endpoint: 'http://127.0.0.1:1' }),
    ];
    server.faults.push(...Array.from({ length: 5 }, (): S3Fault => 'answers-500'));
    for (const shown of places) {
      const error: unknown = await shown.list('').then(
        () => assert.fail('it must fail'),
        (reason: unknown) => reason,
      );
      const text = inspect([error, shown], { depth: 10, showHidden: true }) + JSON.stringify([error, shown]);
      for (const secret of Object.values(other)) assert.ok(!text.includes(secret), text);
    }
  }));

/** Takes all HTTPS requests of this process to a local server. Returns their URLs, which grow. */
async function divertHttps(t: TestContext, listener: http.RequestListener): Promise<readonly string[]> {
  const local = await serve(t, listener);
  const asked: string[] = [];
  t.mock.method(https, 'request', (url: URL, { method, headers }: http.RequestOptions) => {
    asked.push(url.href);
    return http.request(local, { method, headers });
  });
  return asked;
}

test('a bucket of Amazon is named by the host, and by the path if it has dots; the addressing style says otherwise', async (t) => {
  const asked = await divertHttps(t, (_, response) =>
    response.writeHead(404).end('<Error><Code>NoSuchKey</Code></Error>'),
  );
  const common = {
    credentials: always(CREDENTIALS),
    clock: new PromptClock(),
    random: new NodeRandom(),
    prefix: 'p',
  };
  const places: readonly Partial<S3TargetOptions>[] = [
    { bucket: 'plain' },
    { bucket: 'with.dots', region: 'eu-west-1' },
    { bucket: 'plain', region: 'cn-north-1' },
    { bucket: 'plain', endpoint: 'https://store.example/s3/' },
    { bucket: 'minio', endpoint: 'https://minio.int.store.example' },
    { bucket: 'plain', endpoint: 'https://store.example:9000/', addressing: 'virtual' },
    { bucket: 'plain', addressing: 'path' },
  ];
  for (const options of places) await new S3Target({ bucket: '', ...common, ...options }).read('a');
  assert.deepEqual(asked, [
    'https://plain.s3.us-east-1.amazonaws.com/p/a',
    'https://s3.eu-west-1.amazonaws.com/with.dots/p/a',
    'https://plain.s3.cn-north-1.amazonaws.com.cn/p/a',
    'https://store.example/s3/plain/p/a',
    'https://minio.int.store.example/minio/p/a',
    'https://plain.store.example:9000/p/a',
    'https://s3.us-east-1.amazonaws.com/plain/p/a',
  ]);
});

test('Amazon gets a checksum of each object, Cloudflare its own region, and errors name the region that was used', async (t) => {
  const sent: http.IncomingHttpHeaders[] = [];
  await divertHttps(t, ({ headers }, response) => {
    sent.push(headers);
    response.writeHead(403, { 'x-amz-bucket-region': 'eu-central-1' }).end('<Error><Code>AccessDenied</Code></Error>');
  });
  const common = {
    bucket: 'plain',
    prefix: '',
    credentials: always(CREDENTIALS),
    clock: new PromptClock(),
    random: new NodeRandom(),
  };
  const writeTo = (options: Partial<S3TargetOptions>): Promise<void> =>
    new S3Target({ ...common, ...options }).write('a', Buffer.from('abc'));
  await assert.rejects(writeTo({ endpoint: 'https://s3.eu-central-1.amazonaws.com' }), /need the right to list/);
  await assert.rejects(writeTo({ endpoint: 'https://a.r2.cloudflarestorage.com', region: 'eu-central-1' }));
  const checksums = sent.map((headers) => headers['x-amz-checksum-sha256']);
  assert.deepEqual(checksums, ['ungWv48Bz+pBQUDeXa4iI7ADYaOWF3qctBD/YfIAFa0=', undefined]);
  assert.match(sent[1]!.authorization!, /\/auto\/s3\//);
});

test('a write fails if the store ignores the request for server-side encryption', () =>
  withStore(async ({ open }) => {
    const target = open({ encryption: { sse: 'AES256' } });
    await assert.rejects(target.write('a', BYTES), /ignores the request for server-side encryption/);
    await assert.rejects(target.create('b', BYTES), /ignores the request for server-side encryption/);
  }));

test('a store without versions need neither implement nor allow their listing', () =>
  withStore(async ({ server, target }) => {
    await target.write('a', BYTES);
    assert.deepEqual(await target.withDeleted().list(''), []);
    server.faults.push('answers-403');
    assert.deepEqual(await target.withDeleted().list(''), []);
  }));
