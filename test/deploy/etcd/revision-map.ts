// etcd's revisions count the changes of keys. Cairn's revisions are timestamps, which also rise without such a change.
// Each revision of etcd therefore corresponds to an interval of Cairn's revisions, which begins with the same change.

import assert from 'node:assert/strict';

/** This revision is in the future for both stores. */
export const FAR_FUTURE = 2 ** 52;

const REVISION_FIELD = /^rev$|^revision$|Revision$/;

export class RevisionMap {
  /** etcd's revision of the first change that was observed. */
  first = 0;
  /** Cairn's revision of each change since `first`. */
  readonly #changes: number[] = [];

  get current(): number {
    return this.first + this.#changes.length - 1;
  }

  /** Takes the revisions in the headers of two responses to the same call. The first call must change a key. */
  observe(etcd: number, cairn: number): void {
    if (this.#changes.length === 0) this.first = etcd;
    if (etcd <= this.current) return;
    assert.equal(etcd, this.current + 1, 'etcd has made a change that the test has not seen');
    assert.ok(cairn > (this.#changes.at(-1) ?? 0), 'only etcd has changed a key');
    this.#changes.push(cairn);
  }

  /** Translates a request. The revision after the current revision is only meaningful as the start of a watch. */
  toCairn<T>(request: T): T {
    return mapRevisions(request, (revision) =>
      revision === this.current + 1 ? this.#changes.at(-1)! + 1 : (this.#changes[revision - this.first] ?? revision),
    );
  }

  /** Translates a response. Only the revision of a header may lie between two changes. */
  toEtcd<T>(response: T): T {
    return mapRevisions(response, (revision, field) => {
      const index = this.#changes.findLastIndex((change) => change <= revision);
      return index >= 0 && (field === 'revision' || this.#changes[index] === revision) ? this.first + index : revision;
    });
  }
}

function mapRevisions<T>(value: T, map: (revision: number, field: string) => number, field = ''): T {
  if (typeof value === 'number') return REVISION_FIELD.test(field) ? (map(value, field) as T) : value;
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value;
  if (Array.isArray(value)) return value.map((each: unknown) => mapRevisions(each, map)) as T;
  return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, mapRevisions(each, map, name)])) as T;
}
