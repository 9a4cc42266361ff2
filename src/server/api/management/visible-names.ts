// The right `metrics` shows how a cluster is used, but not by whom or for which keys. A key or a prefix is shown only to
// administrators and to users who may read it. A user name is shown only to administrators and to that user.

import type { SlowRequestJson } from '../../../base/diagnosis-json.ts';
import { successorOfPrefix } from '../../../base/key-ranges.ts';
import type { Identity } from '../../../database/access/identity.ts';
import { bytesNamed } from '../../../encoding/codec/items/named-bytes.ts';
import type { Admission } from '../admission.ts';

/** Create it after the last wait of a request, so that it has the current rights. */
export class VisibleNames {
  readonly #identity: Identity | null;
  readonly #seesKeys: boolean;
  readonly #seesUsers: boolean;

  constructor(admission: Admission, identity: Identity | null) {
    this.#identity = identity;
    this.#seesKeys = admission.refusal(identity, { right: 'admin' }) === null;
    this.#seesUsers = admission.refusal(identity, { right: 'admin', isAboutAccess: true }) === null;
  }

  user(name: string): boolean {
    return name === '' || this.#seesUsers || name === this.#identity?.user;
  }

  key(key: Uint8Array): boolean {
    return this.#seesKeys || this.#identity?.keyRefusal('read', key) === null;
  }

  prefix(startKey: Uint8Array): boolean {
    const range = { startKey, endKey: successorOfPrefix(startKey) };
    return this.#seesKeys || this.#identity?.rangeRefusal('read', range) === null;
  }

  slowRequest<Request extends SlowRequestJson>(request: Request): Request {
    const [key, prefix] = [bytesNamed('key', request), bytesNamed('prefix', request)];
    const hidden: (keyof SlowRequestJson)[] = [];
    if (!this.user(request.user ?? '')) hidden.push('user');
    if (key !== null && !this.key(key)) hidden.push('key', 'keyBase64');
    if (prefix !== null && !this.prefix(prefix)) hidden.push('prefix', 'prefixBase64', 'plan');
    // What a query has read in a shared index depends on the keys of other prefixes.
    if (request.plan?.indexRows !== undefined && !this.#seesKeys) hidden.push('plan');
    if (hidden.length === 0) return request;
    const shown = Object.entries(request).filter(([member]) => !hidden.includes(member as keyof SlowRequestJson));
    return { ...(Object.fromEntries(shown) as Request), isRedacted: true };
  }
}
