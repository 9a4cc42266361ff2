import { peopledAccess, type MemoryAccess } from './memory-access.ts';

/** A client that may read and write all keys, until `withdraw` is called. */
export interface Withdrawal {
  readonly access: MemoryAccess;
  /** '' for an anonymous client. */
  readonly token: string;
  /** The error with which the client's requests are rejected afterwards. */
  readonly code: 'unauthenticated' | 'forbidden';
  withdraw(): void;
}

function ofAnn(code: Withdrawal['code'], withdraw: (access: MemoryAccess, token: string) => void): Withdrawal {
  const access = peopledAccess();
  access.apply({ what: 'role', role: { name: 'clerk', allow: [{ prefix: '', rights: ['read', 'write'] }] } });
  const token = access.tokenOf('ann');
  return { access, token, code, withdraw: () => withdraw(access, token) };
}

/** Each way in which a client can lose its rights. */
export const WITHDRAWALS: Readonly<Record<string, () => Withdrawal>> = {
  'authentication is turned on'() {
    const access = peopledAccess();
    access.apply({ what: 'enabled', isEnabled: false });
    const withdraw = (): void => void access.apply({ what: 'enabled', isEnabled: true });
    return { access, token: '', code: 'unauthenticated', withdraw };
  },
  'its token is revoked': () =>
    ofAnn('unauthenticated', (access, token) => {
      const { tokenId: id, expiresAtMs } = access.known.identify(token).proof;
      access.apply({ what: 'no-token', id, nowMs: access.now, expiresAtMs });
    }),
  'its token expires': () =>
    ofAnn('unauthenticated', (access) => {
      access.now += 3_600_000;
      access.known.tick();
    }),
  'its role is reduced': () =>
    ofAnn('forbidden', (access) => access.apply({ what: 'role', role: { name: 'clerk', allow: [] } })),
};

export function rightsOf({ access: { known }, token }: Withdrawal) {
  return token === '' ? known.stranger : known.identify(token);
}
