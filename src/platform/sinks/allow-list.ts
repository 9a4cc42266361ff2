import { CairnError } from '../../base/errors.ts';
import { parseAllowed, parseSinkAddress, shownAddress, type SinkAddress } from '../../base/sink-address.ts';

export interface AllowedAddress {
  readonly address: SinkAddress;
  /** The longest entry that allows it. */
  readonly entry: SinkAddress;
}

const MAX_SHOWN_ENTRIES = 5;

/** The addresses that feeds may deliver to: each entry, and all paths below it. */
export class AllowList {
  /** The longest path comes first. */
  readonly #entries: readonly SinkAddress[];
  /** An entry may be the whole URL of a webhook, with its secret path. */
  readonly #shown: readonly string[];

  constructor(entries: readonly string[]) {
    this.#shown = entries.map(shownAddress);
    this.#entries = entries.map((entry) => parseAllowed(entry)).sort((a, b) => b.segments.length - a.segments.length);
  }

  /** Throws `feed_refused` unless the text is an allowed address of one of these kinds. */
  require(text: string, ...kinds: SinkAddress['kind'][]): AllowedAddress {
    const address = parseSinkAddress(text);
    const entry = address === null ? undefined : this.#entries.find((each) => isBelow(address, each));
    if (address === null || entry === undefined || !kinds.includes(address.kind)) {
      const state = this.#entries.length === 0 ? 'is empty' : 'does not name it';
      throw notAllowed(
        text,
        `--feed-allow of this node ${state}; add the address there, on every node${this.#listed()}`,
      );
    }
    if (address.kind !== 'folder' && address.segments.slice(entry.segments.length).some(mayLeadOut))
      throw notAllowed(text, 'its path could lead outside of --feed-allow; leave out ".." and escaped slashes');
    return { address, entry };
  }

  /** Lists the entries, so that the user can spot a near miss such as `localhost` for `127.0.0.1`. */
  #listed(): string {
    if (this.#shown.length === 0) return '';
    const more = this.#shown.length - MAX_SHOWN_ENTRIES;
    return `. It names ${this.#shown.slice(0, MAX_SHOWN_ENTRIES).join(', ')}${more > 0 ? ` and ${more} more` : ''}`;
  }
}

export function notAllowed(address: string, reason: string): CairnError {
  return new CairnError('feed_refused', `${shownAddress(address)} is not allowed: ${reason}`);
}

function isBelow(address: SinkAddress, entry: SinkAddress): boolean {
  return address.origin === entry.origin && entry.segments.every((segment, at) => segment === address.segments[at]);
}

/**
 * Servers and proxies differ in how often they decode a path, and in where a segment ends: Tomcat
 * reads `..;x` as `..`, and IIS takes a backslash for a slash.
 */
function mayLeadOut(segment: string): boolean {
  if (/[/\\\p{Cc}]|^\.\.?(?:$|[\s.;?#])/u.test(segment)) return true;
  const decoded = segment.replaceAll(/%([0-7][0-9a-f])/gi, (_, hex: string) => String.fromCodePoint(parseInt(hex, 16)));
  return decoded !== segment && mayLeadOut(decoded);
}
