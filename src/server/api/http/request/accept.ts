// Chooses a form of the response by `Accept` or `Accept-Encoding` (RFC 9110 section 12.5).

import { mediaTypeOf } from '../../../../base/media-type.ts';

const QUALITY = /;\s*q=([\d.]+)/i;

/** The quality that the header gives to exactly this name, where 0 excludes it. Null if the header lacks the name. */
export function qualityOf(header: string, name: string): number | null {
  const item = header.split(',').find((each) => mediaTypeOf(each) === name);
  return item === undefined ? null : Number(QUALITY.exec(item)?.[1] ?? 1);
}

/** JSON is the default, so a wildcard never selects NDJSON. A client that names both with equal quality gets NDJSON. */
export function prefersNdjson(accept: string): boolean {
  const ndjson = qualityOf(accept, 'application/x-ndjson') ?? 0;
  if (ndjson === 0) return false;
  const json = qualityOf(accept, 'application/json') ?? qualityOf(accept, 'application/*') ?? qualityOf(accept, '*/*');
  return ndjson >= (json ?? 0);
}
