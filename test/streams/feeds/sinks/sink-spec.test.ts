import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  isSinkSpec,
  parseSink,
  ROTATION_MS,
  showSink,
  type ParsedSink,
} from '../../../../src/streams/feeds/sinks/sink-spec.ts';
import { NodeRandom } from '../../../../src/platform/node-random.ts';
import type { SinkSpec } from '../../../../src/ports/sink.ts';

const secretOf = (bytes: number): string => `whsec_${Buffer.alloc(bytes, 'x').toString('base64')}`;
const HOOK = { type: 'webhook', url: 'https://h.example/a' } as const;
const NATS = { type: 'nats', url: 'nats://bus.example', subject: 'cairn.orders' } as const;
const S3 = { type: 'files', address: 's3://lake/a', endpoint: 'https://store.example', region: 'auto' } as const;
const KEYS = { accessKeyId: 'unshown1', secretAccessKey: 'unshown2', sessionToken: 'unshown3' };

function parse(json: unknown, before: SinkSpec | null = null, nowMs = 0): ParsedSink {
  return parseSink(json, { before, random: new NodeRandom(), nowMs });
}

test('a missing secret is made once, and kept by later requests', () => {
  const { spec, newSecret } = parse(HOOK);
  assert.match(newSecret!, /^whsec_[\w+/]{43}=$/);
  assert.notEqual(parse(HOOK).newSecret, newSecret);
  assert.deepEqual(spec, { ...HOOK, secret: newSecret });
  assert.deepEqual(parse(HOOK, spec), { spec, newSecret: null });
  assert.notEqual(parse(HOOK, NATS).newSecret, null);
  assert.equal(parse({ ...HOOK, secret: secretOf(24) }).newSecret, null);
});

test('after a change the old secret stays for a day, which other requests do not prolong', () => {
  const changed = { ...HOOK, secret: secretOf(64) };
  const { spec } = parse(changed, { ...HOOK, secret: secretOf(24) }, 5);
  assert.deepEqual(spec, { ...changed, previous: { secret: secretOf(24), untilMs: 5 + ROTATION_MS } });
  for (const json of [changed, HOOK]) assert.deepEqual(parse(json, spec, ROTATION_MS).spec, spec);
  assert.deepEqual(parse(HOOK, spec, 5 + ROTATION_MS).spec, changed);
});

test('the shown form has no secret, and sent back it keeps them all', () => {
  const cases = [
    [
      { ...HOOK, url: 'https://me:unshown@h.example/a?k=unshown' },
      { ...HOOK, url: 'https://(hidden)@h.example/(hidden)?(hidden)' },
    ],
    [
      { ...HOOK, url: 'https://h.example/unshown/' },
      { ...HOOK, url: 'https://h.example/(hidden)' },
    ],
    [
      { ...HOOK, url: 'https://h.example/' },
      { ...HOOK, url: 'https://h.example/' },
    ],
    [
      { ...NATS, url: 'tls://unshown@bus.example:1' },
      { ...NATS, url: 'tls://(hidden)@bus.example:1' },
    ],
    [{ ...NATS, token: 'unshown' }, NATS],
    [{ ...S3, ...KEYS }, S3],
  ];
  for (const [json, shown] of cases) {
    const { spec } = parse(json);
    assert.ok(isSinkSpec(JSON.parse(JSON.stringify(spec))));
    assert.deepEqual(showSink(spec), shown);
    assert.deepEqual(parse(shown, spec).spec, spec);
  }
  for (const value of [null, HOOK, { type: 'files' }, { type: 'kafka' }]) assert.equal(isSinkSpec(value), false);
});

test('a token or keys do not follow a sink to another server, and null removes them', () => {
  const [nats, s3] = [
    { ...NATS, token: 'unshown' },
    { ...S3, ...KEYS },
  ];
  for (const [json, before] of [
    [{ ...NATS, url: 'nats://other.example' }, nats],
    [{ ...S3, endpoint: 'https://other.example' }, s3],
    [{ ...S3, address: 's3://pond' }, s3],
  ] as const) {
    assert.deepEqual(parse(json, before).spec, json);
  }
  assert.deepEqual(parse({ ...NATS, token: null }, nats).spec, NATS);
  assert.deepEqual(parse({ ...S3, accessKeyId: null }, s3).spec, S3);
});

test('a wrong sink gets an error that names the member, and repeats no secret', () => {
  const wrong: Readonly<Record<string, readonly unknown[]>> = {
    '': [
      null,
      'https://h.example/?unshown',
      [],
      { ...HOOK, token: 'unshown' },
      { ...HOOK, previous: {} },
      { ...S3, accessKeyId: 'unshown' },
      { ...S3, sessionToken: 'unshown' },
      { ...NATS, url: 'nats://unshown@bus.example', token: 'unshown' },
    ],
    '.type': [{}, { type: 'unshown' }, { type: 'constructor' }],
    '.url': [
      { type: 'webhook' },
      { ...NATS, url: HOOK.url },
      { ...NATS, url: 'nats://bus.example/a' },
      ...[
        7,
        '',
        'h.example?unshown',
        'ftp://me:unshown@h.example',
        'https://me:unshown#@h.example',
        'https://me:unshown%@h.example',
        'https://h.example/\n',
        'https://h.example/?(hidden)',
        `https://h.example/${'a'.repeat(5000)}`,
      ].map((url) => ({ ...HOOK, url })),
    ],
    '.secret': ['unshown', 'whsec_unshown!', secretOf(23), secretOf(65), secretOf(32).slice(6)].map((secret) => ({
      ...HOOK,
      secret,
    })),
    '.subject': [undefined, 'a.*', 'a.>', 'a b', 'a..b', '.a', '$JS.API.INFO', 'a'.repeat(256)].map((subject) => ({
      ...NATS,
      subject,
    })),
    '.token': [{ ...NATS, token: 'unshown\n' }],
    '.address': ['feeds', 'https://h.example', 's3://me:unshown@lake', 's3://lake?unshown'].map((address) => ({
      type: 'files',
      address,
    })),
    '.endpoint': [
      { ...S3, address: '/mnt' },
      ...['store.example', 'https://me:unshown@store.example'].map((endpoint) => ({ ...S3, endpoint })),
    ],
    '.region': ['other.example/', 'a.b', 's3'].map((region) => ({ ...S3, region })),
    '.addressing': [{ ...S3, addressing: 'auto' }],
    '.sessionToken': [{ ...S3, ...KEYS, sessionToken: 'unshown€' }],
  };
  for (const [member, sinks] of Object.entries(wrong)) {
    const message = new RegExp(`^sink${member}: (?!.*unshown)`);
    for (const json of sinks)
      assert.throws(() => parse(json), { code: 'invalid_request', message }, JSON.stringify(json));
  }
});
