import type { EncryptionStatus } from '../../base/encryption-status.js';
import type { Metrics } from './metrics.js';

/** Adds the ids of this node's keys, and how much of its data directory is still to rewrite. */
export function observeEncryption(metrics: Metrics, status: () => EncryptionStatus): void {
  metrics.gauge(
    'cairn_encryption_key',
    '1 for the id of the key that this node encrypts new files with; the label is plain without encryption',
    ['key'],
    () => [{ labels: { key: status().key }, value: 1 }],
  );
  metrics.gauge(
    'cairn_encryption_needed_key',
    '1 for the id of each key that this node needs to read its files',
    ['key'],
    () => status().neededKeys.map((key) => ({ labels: { key }, value: 1 })),
  );
  metrics.gauge(
    'cairn_encryption_left_bytes',
    'Bytes of files that still have to be rewritten with the first encryption key',
    [],
    () => [{ labels: {}, value: status().bytesLeft }],
  );
}
