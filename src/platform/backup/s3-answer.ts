/** The HTTP response of a store. */
export interface S3Answer {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Uint8Array;
}

export interface Listing {
  readonly objects: readonly { readonly key: string; readonly bytes: number }[];
  /** Requests the next page; null at the end. */
  readonly continuationToken: string | null;
}

const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" };

/** The text in the first element with this name; null if there is none. */
export function elementText(xml: string, name: string): string | null {
  const [, text] = new RegExp(`<${name}>([^<]*)</${name}>`).exec(xml) ?? [];
  return text === undefined ? null : unescapeXml(text);
}

function unescapeXml(text: string): string {
  return text.replaceAll(/&(?:#x([0-9a-f]{1,6})|#(\d{1,7})|([a-z]+));/gi, (all, hex, decimal, name) => {
    if (name !== undefined) return ENTITIES[name as string] ?? all;
    const codePoint = hex === undefined ? Number(decimal) : Number.parseInt(hex as string, 16);
    return codePoint > 0x10_ffff ? all : String.fromCodePoint(codePoint);
  });
}

/** Reads an answer to ListObjectsV2. Null if it is none. */
export function parseListing(xml: string): Listing | null {
  if (!/<ListBucketResult[\s>][\s\S]*<\/ListBucketResult>\s*$/.test(xml)) return null;
  const objects = [...xml.matchAll(/<Contents>([\s\S]*?)<\/Contents>/g)].map(([, object]) => ({
    key: elementText(object!, 'Key') ?? '',
    bytes: Number(elementText(object!, 'Size') ?? Number.NaN),
  }));
  if (objects.some(({ key, bytes }) => key === '' || !Number.isSafeInteger(bytes))) return null;
  const hasMore = elementText(xml, 'IsTruncated') === 'true';
  const continuationToken = elementText(xml, 'NextContinuationToken');
  // A store that knows only ListObjects V1 would give its first page again and again.
  if (hasMore && continuationToken === null) return null;
  return { objects, continuationToken: hasMore ? continuationToken : null };
}
