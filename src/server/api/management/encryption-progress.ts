/**
 * How far the cluster has come with turning encryption on, rotating a key or turning it off, and
 * what the operator may do next. A key that is deleted too early loses data. So the work counts as
 * finished only when every node has said so itself.
 */
import type { EncryptionProgress } from '../../../base/cluster-json.ts';
import { keyIdText, PLAIN } from '../../../base/key-id.ts';
import type { EncryptionStatus } from '../../../base/encryption-status.ts';
import { plainByDefault } from '../../../streams/backup/backup-keys.ts';

export interface NodeEncryption {
  readonly id: string;
  /** Absent if the node is silent. */
  readonly encryption?: EncryptionStatus | undefined;
}

type KnownNode = EncryptionStatus & { readonly id: string };

const PLAIN_NAME = keyIdText(PLAIN);

export const WITHOUT_KEYS: EncryptionStatus = { key: PLAIN_NAME, neededKeys: [], bytesLeft: 0 };

/** Whether a node that has answered writes with a key, or still needs one. */
export function usesEncryption(nodes: readonly NodeEncryption[]): boolean {
  return nodes.some(({ encryption }) => encryption !== undefined && encryption.neededKeys.length > 0);
}

/** Whether no node runs the backup until an operator chooses a key or `plain` for it. */
export function isBackupPaused(nodes: readonly NodeEncryption[]): boolean {
  return nodes.length > 0 && nodes.every(({ encryption }) => encryption?.refusesBackup === true);
}

export function encryptionProgress(nodes: readonly NodeEncryption[]): EncryptionProgress {
  const known = nodes.flatMap(({ id, encryption }) => (encryption === undefined ? [] : { id, ...encryption }));
  const silent = nodes.filter(({ encryption }) => encryption === undefined);
  const rewriting = known.filter(({ bytesLeft }) => bytesLeft > 0);
  const plain = known.filter(({ key }) => key === PLAIN_NAME);
  const open = (state: EncryptionProgress['state'], message: string): EncryptionProgress => ({
    state,
    isFinished: false,
    message,
  });
  if (silent.length > 0) {
    return open(
      'unknown',
      `No answer from ${names(silent)}. Keep all encryption keys: an unreachable node may need any of them.`,
    );
  }
  if (isBackupPaused(nodes)) {
    const problem = plainByDefault(known[0]!.id, known[0]!.key);
    return open('partial', `The backup is paused: ${problem}. Keep all encryption keys.`);
  }
  if (rewriting.length > 0) {
    return open(
      'rewriting',
      `Files are being rewritten on ${names(rewriting)}. Keep all encryption keys until that has ended.`,
    );
  }
  if (plain.length > 0 && plain.length < known.length) {
    const remedy =
      'Restart the remaining nodes one by one, until all key files begin with an encryption key, ' +
      'or all begin with the line "plain" (no encryption).';
    return open('partial', `The cluster is only partly encrypted: the data on ${names(plain)} is plain. ${remedy}`);
  }
  if (plain.length > 0) return { state: 'plain', isFinished: true, message: `No node encrypts. ${keysToKeep(known)}` };
  return { state: 'encrypted', isFinished: true, message: `${keysThatWrite(known)} ${keysToKeep(known)}` };
}

function keysThatWrite(nodes: readonly KnownNode[]): string {
  const keys = [...new Set(nodes.map(({ key }) => key))];
  if (keys.length === 1) return `All nodes are encrypted with key ${keys[0]!}.`;
  const each = keys.map((key) => `${key} on ${names(nodes.filter((node) => node.key === key))}`);
  const remedy =
    'If you are rotating the key, restart the remaining nodes with the new key first and their old key below it.';
  return `All nodes are encrypted, with different keys: ${each.join('; ')}. ${remedy}`;
}

function keysToKeep(nodes: readonly KnownNode[]): string {
  const needed = [...new Set(nodes.flatMap(({ neededKeys }) => neededKeys))].toSorted((a, b) => (a < b ? -1 : 1));
  const backups = 'Keep a copy of a key as long as you keep a backup that was written with it.';
  if (needed.length === 0) return `The nodes need no key. ${backups}`;
  const removable = `You may remove every key but ${needed.join(', ')} from the nodes.`;
  // No node has files left to rewrite. So a needed key that no node writes with must be the backup's key.
  const ofBackup = needed.filter((id) => nodes.every(({ key }) => key !== id));
  if (ofBackup.length === 0) return `${removable} ${backups}`;
  const remedy = 'To retire that key, start a backup in a new target with another --key.';
  return `${removable} Only the running backup needs ${ofBackup.join(', ')}. ${remedy} ${backups}`;
}

function names(nodes: readonly { readonly id: string }[]): string {
  return nodes.map(({ id }) => id).join(', ');
}
