// A proxy appends its client's address to X-Forwarded-For, but any client can send that header too. So a node reads the
// header from the right, and only as long as the sender is a proxy that the operator has named.

import type { HttpRequest } from '../../ports/http.ts';
import { addressBytesOf, isInNetwork, parseNetwork, type Network } from '../../base/ip-networks.ts';
import { ipAddressText } from './client-address.ts';

export class TrustedProxies {
  readonly #networks: readonly Network[];

  /** Takes addresses, and networks such as `10.0.0.0/8`. */
  constructor(entries: readonly string[]) {
    this.#networks = entries.map(parseNetwork);
  }

  get isEmpty(): boolean {
    return this.#networks.length === 0;
  }

  /** `peer` is the address of the connection. */
  clientOf(peer: string, request: HttpRequest): string {
    if (!this.#trusts(addressBytesOf(peer))) return peer;
    // `getHeader` returns only the first of several lines, which is the line that the client has sent.
    const hops: string[] = [];
    request.forEach((name, value) => void (name === 'x-forwarded-for' && hops.push(value)));
    let client = peer;
    for (const hop of hops.join().split(',').reverse()) {
      const bytes = addressBytesOf(withoutPort(hop.trim()));
      if (bytes === null) break;
      client = ipAddressText(bytes.buffer);
      if (!this.#trusts(bytes)) break;
    }
    return client;
  }

  #trusts(address: Uint8Array | null): boolean {
    return address !== null && this.#networks.some((network) => isInNetwork(address, network));
  }
}

/** Some load balancers write `10.0.0.7:5000` or `[::1]:5000`. */
function withoutPort(hop: string): string {
  return /^\[(.*)\](?::\d+)?$/.exec(hop)?.[1] ?? hop.replace(/^([\d.]+):\d+$/, '$1');
}
