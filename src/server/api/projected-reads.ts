// `fields` of gets, ranges and watches, in HTTP and the binary protocol. The node that the client talks to reads whole
// values and reduces them, so other nodes need not know of the fields.

import type { Scan } from '../../database/reads/scan.ts';
import type { StoredVersion } from '../../encoding/codec/versions.ts';
import type { Path } from '../../encoding/json/filter/path.ts';
import { parseReadFields } from '../../encoding/json/query/parse-request.ts';
import { splitFields } from '../../encoding/json/query/split-fields.ts';
import { Projection } from '../../encoding/json/query/projection.ts';
import type { Query } from './http/request/query.ts';

/** Reads `?fields=`. Returns undefined for whole values. Throws `invalid_query` or `too_large`. */
export function fieldsParameter(query: Query, keysOnly = false): readonly Path[] | undefined {
  const list = query.get('fields');
  // An empty parameter is an empty list, which is refused. It must not pass for the empty path.
  return list === undefined ? undefined : parseReadFields(list === '' ? [] : splitFields(list), keysOnly);
}

/** Works like `fieldsParameter`, for a request of the binary protocol. */
export function requestedFields(
  { fields }: { readonly fields?: readonly string[] | null },
  keysOnly = false,
): readonly Path[] | undefined {
  return fields?.length ? parseReadFields(fields, keysOnly) : undefined;
}

export function projectionOf(fields: readonly Path[] | undefined): Projection | null {
  return fields === undefined ? null : new Projection(fields);
}

export function projectedGet(
  reading: Promise<StoredVersion | null>,
  projection: Projection | null,
): Promise<StoredVersion | null> {
  return projection === null ? reading : reading.then((version) => projection.ofVersion(version));
}

/** The scan must not have the option `lines`. The byte limit of a read applies to the whole values. */
export function projectedScan(scan: Scan, fields: readonly Path[] | undefined): Scan {
  if (fields === undefined) return scan;
  const projection = new Projection(fields);
  return {
    revision: scan.revision,
    ...(scan.stalenessMs !== undefined && { stalenessMs: scan.stalenessMs }),
    get done() {
      return scan.done;
    },
    async read(limit, maxBytes, take) {
      await scan.read(limit, maxBytes, (item) => take(projection.ofItem(item)));
      projection.release();
    },
    close: () => scan.close(),
  };
}
