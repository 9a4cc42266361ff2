import { createHmac, createPublicKey, generateKeyPairSync, sign, type KeyObject } from 'node:crypto';
import type { VerifyingKey } from '../../../src/encoding/codec/jwks.ts';
import type { MemoryAccess } from './memory-access.ts';

export const ISSUER = 'https://login.example';
export const AUDIENCE = 'cairn';

const ed25519 = generateKeyPairSync('ed25519');
const rsa = generateKeyPairSync('rsa', { modulusLength: 2048 });
const ec = generateKeyPairSync('ec', { namedCurve: 'P-256' });

/** Keys of another issuer that the node accepts. */
export const FOREIGN_KEYS: readonly VerifyingKey[] = [
  { id: 'e', algorithm: 'EdDSA', key: ed25519.publicKey },
  { id: 'r', algorithm: 'RS256', key: rsa.publicKey },
  { id: 'p', algorithm: 'ES256', key: ec.publicKey },
];

function part(value: object): string {
  return Buffer.from(JSON.stringify(value)).toString('base64url');
}

export function made(header: object, claims: object, signed: (text: Buffer) => Buffer): string {
  const text = `${part(header)}.${part(claims)}`;
  return `${text}.${signed(Buffer.from(text)).toString('base64url')}`;
}

function foreign(claims: object, alg = 'EdDSA', header: object = {}): string {
  const keys: Readonly<Record<string, [string, string | null, KeyObject, object]>> = {
    EdDSA: ['e', null, ed25519.privateKey, {}],
    RS256: ['r', 'sha256', rsa.privateKey, {}],
    ES256: ['p', 'sha256', ec.privateKey, { dsaEncoding: 'ieee-p1363' }],
  };
  const [kid, hash, key, options] = keys[alg]!;
  return made({ alg, kid, ...header }, claims, (text) => sign(hash, text, { key, ...options }));
}

/** Claims that the node accepts from the other issuer. */
export function foreignClaims(access: MemoryAccess, sub: string): Readonly<Record<string, unknown>> {
  return { iss: ISSUER, aud: AUDIENCE, sub, exp: access.now / 1000 + 3600 };
}

export function foreignToken(access: MemoryAccess, sub: string, alg = 'EdDSA'): string {
  return foreign(foreignClaims(access, sub), alg);
}

/** Tokens with which nobody may get in, by what is wrong with them. `access` accepts FOREIGN_KEYS. */
export function strangeTokens(access: MemoryAccess): Readonly<Record<string, string>> {
  const { known, now } = access;
  const good = access.tokenOf('root');
  const [head, body, signature] = good.split('.') as [string, string, string];
  const claims = JSON.parse(Buffer.from(body, 'base64url').toString()) as object;
  const header = JSON.parse(Buffer.from(head, 'base64url').toString()) as object;
  const nobody = (): Buffer => Buffer.alloc(0);
  const ok = foreignClaims(access, 'ann');
  const publicPem = createPublicKey(rsa.privateKey).export({ type: 'spki', format: 'pem' });
  return {
    'no token': '',
    'no JWT': 'root',
    'without a signature': `${head}.${body}.`,
    'the algorithm none': made({ ...header, alg: 'none' }, claims, nobody),
    'the algorithm none and a signature': made({ alg: 'none' }, claims, () => Buffer.from(signature, 'base64url')),
    'claims that were changed': `${head}.${part({ ...claims, sub: 'ann' })}.${signature}`,
    'another key with the same name': made(header, claims, (text) => sign(null, text, ed25519.privateKey)),
    expired: known.tokenFor('root', 'x', now - 1, 1),
    'a user who does not exist': known.tokenFor('eve', 'x', now + 1000, 1),
    'an earlier password': known.tokenFor('root', 'x', now + 1000, 0),
    'a listed token that is not listed': known.tokenFor('root', 't-none', now + 1000),
    'the public key as a secret': made({ alg: 'HS256', kid: 'r' }, ok, (text) =>
      createHmac('sha256', publicPem).update(text).digest(),
    ),
    'another algorithm than the key has': made({ alg: 'RS256', kid: 'e' }, ok, (text) =>
      sign(null, text, ed25519.privateKey),
    ),
    'a header that demands more': foreign(ok, 'EdDSA', { crit: ['exp'] }),
    'an issuer with the name of a local user': foreign({ ...ok, sub: 'root' }),
    'the issuer of this cluster, signed by another': foreign({ ...claims, aud: AUDIENCE }),
    'another issuer': foreign({ ...ok, iss: 'https://other.example' }),
    'another audience': foreign({ ...ok, aud: 'others' }),
    'no audience': foreign({ ...ok, aud: undefined }),
    'an expired one of the other issuer': foreign({ ...ok, exp: now / 1000 - 3600 }),
    'one of the other issuer that never expires': foreign({ ...ok, exp: undefined }),
    'one that counts only later': foreign({ ...ok, nbf: now / 1000 + 3600 }),
  };
}
