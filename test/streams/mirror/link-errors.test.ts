import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import { failureAt, noConnection } from '../../../src/streams/mirror/link-errors.ts';

test('an error names each address once', () => {
  const causes = ['connect ECONNREFUSED eu1:1', 'eu1:1: the response is not a Cairn handshake', 'it closed'];
  for (const cause of causes) {
    const { message } = noConnection([failureAt('eu1:1', new Error(cause), false)]);
    assert.match(message, /^this mirror can't reach its source: /);
    assert.equal(message.split('eu1:1').length, 2, message);
  }
});

test('a refusal is reported before nodes that are down', () => {
  const down = failureAt('eu1:1', new Error('it closed'), true);
  const refused = failureAt('eu2:1', new CairnError('unauthenticated', 'it was revoked'), true);
  assert.equal(
    noConnection([down, refused]).message,
    'the source refuses this mirror: eu2:1: it rejected the token in --mirror-token-file: it was revoked',
  );
});

test('a certificate that is not trusted names the option for the CA', () => {
  const { message } = failureAt('eu1:1', new Error('self-signed certificate in certificate chain'), true);
  assert.match(message, /chain \(--mirror-ca must be the CA of the source\)$/);
});
