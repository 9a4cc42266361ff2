import type { Revision } from '../../base/times.js';
import { recordContentType, recordExpiresAt, recordPayloadStart } from '../../storage/lsm/record.js';
import { revisionToMs } from '../../replication/groups/revision-clock.js';
import type { StoredVersion, VersionView } from '../../encoding/codec/versions.js';

/** Reads a version in place, in a memtable or a block. One object serves many versions in turn. */
export class RecordView implements VersionView {
  bytes: Uint8Array = new Uint8Array(0);
  start = 0;
  length = 0;
  revision: Revision = 0;
  expiresAtMs = 0;
  contentType = '';

  set(bytes: Uint8Array, recordStart: number, recordLength: number, revision: Revision): void {
    this.bytes = bytes;
    this.revision = revision;
    if (bytes[recordStart] === 0) {
      this.start = recordStart + 1;
      this.length = recordLength - 1;
      this.expiresAtMs = 0;
      this.contentType = '';
      return;
    }
    this.start = recordPayloadStart(bytes, recordStart, recordLength);
    this.length = recordStart + recordLength - this.start;
    const expiresAt = recordExpiresAt(bytes, recordStart);
    this.expiresAtMs = expiresAt === 0 ? 0 : revisionToMs(expiresAt);
    this.contentType = recordContentType(bytes, recordStart);
  }
}

/** The result is a view of `record`, which must be a copy. */
export function storedVersion(record: Uint8Array, revision: Revision): StoredVersion {
  const payload = recordPayloadStart(record, 0, record.length);
  const expiresAt = recordExpiresAt(record, 0);
  return {
    value: record.subarray(payload),
    revision,
    expiresAtMs: expiresAt === 0 ? 0 : revisionToMs(expiresAt),
    contentType: recordContentType(record, 0),
  };
}
