/**
 * The text of an address of 4 or 16 bytes, as `node:net` writes it, but IPv4 always as `10.0.0.7`.
 */
export function ipAddressText(buffer: ArrayBuffer): string {
  const bytes = new Uint8Array(buffer);
  const start = bytes.length === 16 && isMapped(bytes) ? 12 : 0;
  if (bytes.length - start === 4) {
    return `${bytes[start]}.${bytes[start + 1]}.${bytes[start + 2]}.${bytes[start + 3]}`;
  }
  const groups = Array.from({ length: bytes.length / 2 }, (_, i) =>
    ((bytes[2 * i]! << 8) | bytes[2 * i + 1]!).toString(16),
  );
  // This also leaves out the longest row of zeros.
  return groups.length === 8 ? new URL(`http://[${groups.join(':')}]`).hostname.slice(1, -1) : 'unknown';
}

/** IPv4 in an IPv6 address: 80 bits 0, 16 bits 1. */
function isMapped(bytes: Uint8Array): boolean {
  for (let i = 0; i < 10; i++) if (bytes[i] !== 0) return false;
  return bytes[10] === 0xff && bytes[11] === 0xff;
}

/** The address in `address:port` of `node:net`. */
export function addressOfPeer(peer: string): string {
  const address = peer.slice(0, peer.lastIndexOf(':')).replace(/%.*$/, '');
  return /^::ffff:(\d+\.\d+\.\d+\.\d+)$/i.exec(address)?.[1] ?? address;
}

/** The unit of rate limiting: an IPv4 address, or the /64 of an IPv6 address, which usually is one machine. */
export function networkOf(address: string): string {
  if (!address.includes(':')) return address;
  const [head = '', tail] = address.split('::');
  const groups = head === '' ? [] : head.split(':');
  const last = tail === undefined || tail === '' ? [] : tail.split(':');
  while (groups.length + last.length < 8) groups.push('0');
  return [...groups, ...last].slice(0, 4).join(':');
}
