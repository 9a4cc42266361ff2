import { createPrivateKey, createPublicKey, sign, verify, type KeyObject } from 'node:crypto';
import { CairnError } from '../../base/errors.ts';
import { parseJsonText } from '../../base/parse-json.ts';
import type { SignatureAlgorithm, VerifyingKey } from '../../encoding/codec/jwks.ts';

/** What a token says (RFC 7519), as far as Cairn reads it. */
export interface Claims {
  readonly iss: string;
  readonly sub: string;
  readonly aud?: string | readonly string[];
  readonly jti?: string;
  /** This time and the next two are in seconds since the Unix epoch. */
  readonly exp: number;
  readonly nbf?: number;
  readonly iat?: number;
  /** Cairn's own logins carry the `since` of their user. */
  readonly since?: number;
}

/** The only accepted algorithms. In particular, "none" and algorithms with a shared secret are rejected. */
const ALGORITHMS = {
  EdDSA: { hash: null, options: {} },
  ES256: { hash: 'sha256', options: { dsaEncoding: 'ieee-p1363' } },
  RS256: { hash: 'sha256', options: {} },
} as const;
const CLAIM_TYPES: readonly (readonly [name: keyof Claims, type: 'string' | 'number', isRequired: boolean])[] = [
  ['iss', 'string', true],
  ['sub', 'string', true],
  ['exp', 'number', true],
  ['nbf', 'number', false],
  ['jti', 'string', false],
];
const MAX_TOKEN_BYTES = 8 << 10;
const PART = /^[\w-]+$/;
/** PKCS #8 of an Ed25519 key, up to its 32 bytes. */
const ED25519_HEAD = Buffer.from('302e020100300506032b657004220420', 'hex');

export interface Ed25519Keys {
  readonly signing: KeyObject;
  readonly verifying: VerifyingKey;
}

export function ed25519Keys(id: string, seed: Uint8Array): Ed25519Keys {
  const signing = createPrivateKey({ key: Buffer.concat([ED25519_HEAD, seed]), format: 'der', type: 'pkcs8' });
  return { signing, verifying: { id, algorithm: 'EdDSA', key: createPublicKey(signing) } };
}

/** The 32 bytes of an Ed25519 public key in base64url. */
export function publicKeyText({ key }: VerifyingKey): string {
  return key.export({ format: 'jwk' }).x!;
}

export function ed25519PublicKey(id: string, x: string): VerifyingKey {
  return { id, algorithm: 'EdDSA', key: createPublicKey({ key: { kty: 'OKP', crv: 'Ed25519', x }, format: 'jwk' }) };
}

/** `iss` of a cluster's own tokens. */
export function issuerOf(clusterId: string): string {
  return `cairn:${clusterId}`;
}

export function signToken({ signing, verifying }: Ed25519Keys, claims: Claims): string {
  const text = `${encode({ alg: 'EdDSA', kid: verifying.id })}.${encode(claims)}`;
  return `${text}.${sign(null, Buffer.from(text), signing).toString('base64url')}`;
}

function encode(value: object): string {
  return Buffer.from(JSON.stringify(value)).toString('base64url');
}

/** A well-formed token. Its content must not be trusted until `signerOf` has found its key. */
export interface Token {
  readonly algorithm: SignatureAlgorithm;
  /** `kid` of its header. */
  readonly keyId: unknown;
  readonly claims: Claims;
  readonly text: string;
}

/** Throws `unauthenticated` with the reason. */
export function parseToken(text: string): Token {
  if (text.length > MAX_TOKEN_BYTES) {
    throw refusedToken(`expected at most ${MAX_TOKEN_BYTES} bytes, found ${text.length}`);
  }
  const parts = text.split('.');
  const isJwt = parts.length === 3 && parts.every((part) => PART.test(part));
  const [header, claims] = isJwt ? [decode(parts[0]!), decode(parts[1]!)] : [null, null];
  // The text may be a password, so the error does not show it.
  if (header === null || claims === null)
    throw refusedToken('it is not a signed JWT; check that the whole token was copied');
  const { alg, kid: keyId } = header;
  if (typeof alg !== 'string' || !Object.hasOwn(ALGORITHMS, alg)) {
    throw refusedToken(`expected one of ${Object.keys(ALGORITHMS).join(', ')} in "alg", found ${claimText(alg)}`);
  }
  // `crit` lists extensions that a verifier must understand. Cairn supports none.
  if ('crit' in header) throw refusedToken('its header has "crit", which is not supported');
  checkClaimTypes(claims);
  return { algorithm: alg as Token['algorithm'], keyId, claims: claims as unknown as Claims, text };
}

/**
 * The key that has signed the token, or null. `namesKey`: the issuer always says which key it is,
 * so the others need not be tried.
 */
export function signerOf(token: Token, keys: readonly VerifyingKey[], namesKey = false): VerifyingKey | null {
  const { text, keyId } = token;
  const end = text.lastIndexOf('.');
  const signed = Buffer.from(text.slice(0, end));
  const signature = Buffer.from(text.slice(end + 1), 'base64url');
  const signer = keys.find(({ id, algorithm, key }) => {
    const isAnyKey = !namesKey && (id === '' || keyId === undefined);
    if (token.algorithm !== algorithm || (!isAnyKey && keyId !== id)) return false;
    const { hash, options } = ALGORITHMS[algorithm];
    return verify(hash, signed, { key, ...options }, signature);
  });
  return signer ?? null;
}

export function refusedToken(reason: string): CairnError {
  return new CairnError('unauthenticated', `the token was refused: ${reason}`);
}

/** Formats a part of a token for an error message. The input is untrusted, so nested values are left out. */
export function claimText(value: unknown): string {
  if (value === undefined) return 'none';
  const isPlain = (each: unknown): boolean => typeof each !== 'object' || each === null;
  const isFlat = Array.isArray(value) ? value.every(isPlain) : isPlain(value);
  return isFlat ? JSON.stringify(value).slice(0, 200) : 'an object';
}

function decode(part: string): Readonly<Record<string, unknown>> | null {
  try {
    const value: unknown = parseJsonText(Buffer.from(part, 'base64url').toString('utf8'));
    return typeof value === 'object' && value !== null ? (value as Readonly<Record<string, unknown>>) : null;
  } catch {
    return null;
  }
}

function checkClaimTypes(claims: Readonly<Record<string, unknown>>): void {
  for (const [name, type, isRequired] of CLAIM_TYPES) {
    const value = claims[name];
    const fits = type === 'string' ? typeof value === 'string' && value !== '' : Number.isFinite(value);
    if (fits || (value === undefined && !isRequired)) continue;
    throw refusedToken(`expected a ${type} in the claim "${name}", found ${claimText(value)}`);
  }
}
