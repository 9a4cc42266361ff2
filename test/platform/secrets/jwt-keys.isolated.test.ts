import assert from 'node:assert/strict';
import type { RequestListener } from 'node:http';
import https from 'node:https';
import { test, type TestContext } from 'node:test';
import tls from 'node:tls';
import { makeAuthority, makeNodeCertificate } from '../../../src/cli/commands/admin/make-certificate.ts';
import { NodeClock } from '../../../src/platform/node-clock.ts';
import { JwtKeys } from '../../../src/platform/secrets/jwt-keys.ts';
import { IssuerKey, startJwksServer } from '../../database/access/jwks-server.ts';
import { LogLines } from '../../server/api/log-lines.ts';
import { listenDuring, serve } from '../http/test-server.ts';

const key = new IssuerKey('first');
const authority = await makeAuthority(1);
const certificate = await makeNodeCertificate(authority, 'issuer', ['127.0.0.1'], 1);
tls.setDefaultCACertificates([authority.cert]);

async function serveTls(t: TestContext, listener: RequestListener): Promise<string> {
  return `https://127.0.0.1:${await listenDuring(t, https.createServer(certificate, listener))}`;
}

function redirectTo(location: string): RequestListener {
  return (_, response) => response.writeHead(301, { location }).end('moved');
}

/** Resolves with the ids of the keys, or with the log if there are none. */
async function read(source: string | URL): Promise<string> {
  const log = new LogLines();
  const keys = await JwtKeys.open(source.toString(), log, new NodeClock());
  keys.close();
  return keys.keys.map(({ id }) => id).join() || JSON.stringify(log.all);
}

test('a redirect to HTTPS is followed, also a relative one', async (t) => {
  const issuer = await serveTls(t, (request, response) => {
    if (request.url === '/keys/') response.end(JSON.stringify({ keys: [key.jwk] }));
    else redirectTo('/keys/')(request, response);
  });
  assert.equal(await read(await serveTls(t, redirectTo(issuer))), 'first');
  assert.equal(await read(await serve(t, redirectTo(issuer))), 'first');
});

test('a redirect from HTTPS to plain HTTP is not followed', async (t) => {
  const plain = await startJwksServer(t, key);
  assert.match(await read(await serveTls(t, redirectTo(plain.url))), /redirects to http:.*pass the final https:/);
  assert.equal(plain.requests, 0);
});

test('a redirect within plain HTTP is followed only to a loopback address', async (t) => {
  const plain = await startJwksServer(t, key);
  assert.equal(await read(await serve(t, redirectTo(plain.url))), 'first');
  // This address is not a loopback address, but a request for it would reach the same server.
  const other = plain.url.replace('127.0.0.1', '0.0.0.0');
  assert.match(await read(await serve(t, redirectTo(other))), /redirects to http:\/\/0\.0\.0\.0/);
  assert.equal(plain.requests, 1);
});

test('a loop of redirects ends', async (t) => {
  assert.match(await read(await serve(t, redirectTo('/'))), /redirects more than 20 times/);
});

test('a password in the URL is not sent', async (t) => {
  const plain = await startJwksServer(t, key);
  assert.match(await read(plain.url.replace('//', '//ann:secret@')), /must not contain a user or a password/);
  assert.equal(plain.requests, 0);
});
