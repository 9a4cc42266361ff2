/** An IPv4 network is stored in its IPv6 form, `::ffff:10.0.0.0/104`. */
export interface Network {
  readonly bytes: Uint8Array;
  readonly bits: number;
}

const IPV4 = /^(?:(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)(?:\.(?!$)|$)){4}$/;
const IPV4_MAPPED_BITS = 96;

/** The 16 bytes of an IPv6 address, or of the IPv6 form of an IPv4 address. Null for any other text. */
export function addressBytesOf(text: string): Uint8Array<ArrayBuffer> | null {
  const bytes = new Uint8Array(16);
  if (IPV4.test(text)) {
    bytes.set([0xff, 0xff, ...text.split('.').map(Number)], 10);
    return bytes;
  }
  if (!/^[\da-f:.]+$/i.test(text) || !URL.canParse(`http://[${text}]`)) return null;
  const [head = [], tail = []] = new URL(`http://[${text}]`).hostname
    .slice(1, -1)
    .split('::')
    .map((part) => (part === '' ? [] : part.split(':').map((group) => parseInt(group, 16))));
  const view = new DataView(bytes.buffer);
  head.forEach((group, i) => view.setUint16(2 * i, group));
  tail.forEach((group, i) => view.setUint16(16 - 2 * (tail.length - i), group));
  return bytes;
}

/** Parses an address, or a network such as `10.0.0.0/8`. Throws an Error that says what is expected. */
export function parseNetwork(text: string): Network {
  const [, address = '', length] = /^([^/]*)(?:\/(\d{1,3}))?$/.exec(text) ?? [];
  const bytes = addressBytesOf(address);
  const bits = length === undefined ? 128 : Number(length) + (IPV4.test(address) ? IPV4_MAPPED_BITS : 0);
  if (bytes !== null && bits <= 128) return { bytes, bits };
  throw new Error(`expected IP addresses or networks, such as 10.0.0.5 or 10.0.0.0/24, found "${text}"`);
}

export function isInNetwork(address: Uint8Array, { bytes, bits }: Network): boolean {
  return bytes.every((byte, i) => (byte ^ address[i]!) >> Math.min(8, Math.max(0, 8 * (i + 1) - bits)) === 0);
}
