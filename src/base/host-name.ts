/**
 * The name in a `Host` header as browsers write it in an address: lower case, no port, no final
 * dot, "127.1" as "127.0.0.1". An IPv6 address may lack its brackets. '' for an invalid header.
 */
export function hostName(host: string): string {
  const isBareIpv6 = /^[\da-f.]*:[\da-f.]*:[\da-f:.]*$/i.test(host);
  const url = `http://${isBareIpv6 ? `[${host}]` : host}`;
  if (!/^[\w.:[\]-]+$/.test(host) || !URL.canParse(url)) return '';
  return new URL(url).hostname.replace(/\.$/, '');
}

/** Top-level domains that can't be registered. Kubernetes uses `svc` and `cluster.local`. */
const PRIVATE_DOMAIN = /\.(?:local|localdomain|internal|localhost|test|svc|consul|corp|home|lan|home\.arpa)$/;

/** An IP address, or a name that no public website has. For a name as `hostName` writes it. */
export function isPrivate(name: string): boolean {
  return name !== '' && (!name.includes('.') || /^\[|^\d+(?:\.\d+){3}$/.test(name) || PRIVATE_DOMAIN.test(name));
}

/** `name` must be in the form that `hostName` returns. */
export function isLoopback(name: string): boolean {
  return name === 'localhost' || name === '[::1]' || /^127(?:\.\d+){3}$|^\[::ffff:7f[\da-f]{2}:/.test(name);
}

/** The first of these `host:port` addresses that is on another machine. A malformed address is skipped. */
export function firstRemote(addresses: readonly string[]): string | undefined {
  return addresses.find((address) => hostName(address) !== '' && !isLoopback(hostName(address)));
}

/** Whether the host is the wildcard address. A node can listen there, but a client cannot connect to it. */
export function isAllAddresses(host: string): boolean {
  return host === '0.0.0.0' || host === '::';
}
