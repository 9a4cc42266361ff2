// Decodes a JSON Web Key Set (JWKS, RFC 7517), in which an issuer of tokens publishes its public keys.
import { createPublicKey, type KeyObject, type webcrypto } from 'node:crypto';

export type SignatureAlgorithm = 'EdDSA' | 'ES256' | 'RS256';

/** A key that verifies tokens. Its algorithm is fixed: a token can't choose another one. */
export interface VerifyingKey {
  readonly id: string;
  readonly algorithm: SignatureAlgorithm;
  readonly key: KeyObject;
}

const MIN_RSA_BITS = 2048;

/** Returns the keys with which Cairn can verify tokens, or null if `set` is not a JWKS. */
export function keysOfSet(set: unknown): readonly VerifyingKey[] | null {
  const keys = (set as { keys?: unknown } | null)?.keys;
  if (!Array.isArray(keys)) return null;
  return keys.flatMap((jwk: (webcrypto.JsonWebKey & { kid?: unknown; alg?: unknown; use?: unknown }) | null) => {
    if (jwk === null) return [];
    const algorithm = algorithmOf(jwk);
    if (algorithm === null || (jwk.use !== undefined && jwk.use !== 'sig')) return [];
    if (jwk.alg !== undefined && jwk.alg !== algorithm) return [];
    try {
      const key = createPublicKey({ key: jwk, format: 'jwk' });
      const isWeak = algorithm === 'RS256' && (key.asymmetricKeyDetails?.modulusLength ?? 0) < MIN_RSA_BITS;
      return isWeak ? [] : [{ id: typeof jwk.kid === 'string' ? jwk.kid : '', algorithm, key }];
    } catch {
      return [];
    }
  });
}

function algorithmOf({ kty, crv }: webcrypto.JsonWebKey): SignatureAlgorithm | null {
  if (kty === 'OKP' && crv === 'Ed25519') return 'EdDSA';
  if (kty === 'EC' && crv === 'P-256') return 'ES256';
  return kty === 'RSA' ? 'RS256' : null;
}
