// The backup plan names its encryption key by id. The key itself is never sent between nodes: each node must have it in
// its own key list. Any node may have to take over the backup, so `backup start` checks all nodes. A node that later
// lacks the key refuses to run the backup, and the job moves to another node (rule backups-keep-their-key). An
// encrypted node likewise refuses to run an unencrypted backup, unless an operator has chosen `plain`.
import { CairnError } from '../../base/errors.ts';
import { keyIdText, PLAIN, type KeyId } from '../../base/key-id.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import { NO_KEYS, type KeyList, type MasterKey } from '../../encoding/codec/encryption-keys.ts';
import type { EncryptionStatus } from '../../base/encryption-status.ts';
import { keyIdOf, type BackupOptions } from './plan.ts';
import { BACKUP_RPC } from './requests.ts';

export interface BackupKeysOptions extends Pick<ClusterContext, 'nodeId' | 'others' | 'ask' | 'logger'> {
  readonly encryptionKeys?: KeyList | undefined;
}

type Choice = Pick<BackupOptions, 'key'>;

const START_TIMEOUT_MS = 3000;
/** An unresponsive node delays the status by at most this time. */
const STATUS_TIMEOUT_MS = 500;
const REMEDY =
  'append the key to the encryption keys of each such node (--encryption-key-file or --encryption-key-command), ' +
  'and restart it. To keep a node unencrypted, put the line "plain" above the key';

/** Knows which nodes have the key of a backup. */
export class BackupKeys {
  readonly #options: BackupKeysOptions;
  readonly #list: KeyList;
  #logged: string | null = null;

  constructor(options: BackupKeysOptions) {
    this.#options = options;
    this.#list = options.encryptionKeys ?? NO_KEYS;
  }

  get hasAny(): boolean {
    return this.#list.keys.length > 0;
  }

  has(keyId: KeyId): boolean {
    return keyId === PLAIN || this.#list.keys.some(({ id }) => id === keyId);
  }

  /** Null for a plain backup. Throws `backup_refused` if this node lacks the key, or if the plan needs a choice. */
  keyOf(plan: Choice): MasterKey | null {
    const keyId = keyIdOf(plan);
    if (!this.has(keyId) || this.needsChoice(plan)) throw new CairnError('backup_refused', this.#warningHere(plan)!);
    return this.#list.keys.find(({ id }) => id === keyId) ?? null;
  }

  /** Whether the plan is unencrypted only because no operator has chosen, although this node is encrypted. */
  needsChoice({ key }: Choice): boolean {
    return key === undefined && this.#list.writingId !== PLAIN;
  }

  /** Throws `backup_refused` for a start without a key, if this node or the running backup is encrypted. */
  refuseNoChoice(runningId: KeyId): void {
    const { writingId } = this.#list;
    const [what, keyId] =
      writingId === PLAIN ? ['the running backup', runningId] : [`node ${this.#options.nodeId}`, writingId];
    if (keyId === PLAIN) return;
    const choice = `--key ${keyIdText(keyId)} encrypts it, and --key plain does not ("key" in the API)`;
    const text = `${what} is encrypted, so you must choose an encryption key for the backup; ${choice}`;
    throw new CairnError('backup_refused', text);
  }

  /** Rejects with `backup_refused` if a node lacks the key. An unreachable node does not prevent the backup. */
  async mustBeOnAllNodes(keyId: KeyId): Promise<void> {
    const nodes = await this.#nodesWithout(keyId, START_TIMEOUT_MS);
    if (nodes.length > 0) throw new CairnError('backup_refused', lacking(nodes, keyId));
  }

  /** Returns a warning about missing keys or missing encryption, or null. The backup may be running regardless. */
  async warningOf(plan: Choice): Promise<string | null> {
    const keyId = keyIdOf(plan);
    const nodes = keyId === PLAIN ? [] : await this.#nodesWithout(keyId, STATUS_TIMEOUT_MS);
    return nodes.length > 0 ? lacking(nodes, keyId) : this.#warningHere(plan);
  }

  /** Logs this node's warning whenever the warning changes. */
  logWarning(plan: Choice | null): void {
    const warning = plan === null ? null : this.#warningHere(plan);
    if (warning !== null && warning !== this.#logged) this.#options.logger.warn({}, warning);
    this.#logged = warning;
  }

  #warningHere(plan: Choice): string | null {
    const { nodeId } = this.#options;
    const keyId = keyIdOf(plan);
    if (!this.has(keyId)) return lacking([nodeId], keyId);
    return this.needsChoice(plan) ? plainByDefault(nodeId, keyIdText(this.#list.writingId)) : null;
  }

  async #nodesWithout(keyId: KeyId, timeoutMs: number): Promise<string[]> {
    const { nodeId, others, ask } = this.#options;
    const ifWithout = async (peer: string): Promise<string[]> => {
      try {
        return (await ask(BACKUP_RPC, peer, { kind: 'key', keyId }, timeoutMs)).hasKey === true ? [] : [peer];
      } catch (error) {
        if (error instanceof CairnError) return [];
        throw error;
      }
    };
    const peers = await Promise.all(others().map(ifWithout));
    return [...(this.has(keyId) ? [] : [nodeId]), ...peers.flat()];
  }
}

/** Adds the backup's key to `neededKeys`, so that an operator does not remove that key, or says that it needs one. */
export function withBackupKey(
  status: EncryptionStatus,
  { keyId, needsKeyChoice } = { keyId: PLAIN, needsKeyChoice: false },
): EncryptionStatus {
  if (needsKeyChoice) return { ...status, refusesBackup: true };
  if (keyId === PLAIN || status.neededKeys.includes(keyIdText(keyId))) return status;
  return { ...status, neededKeys: [...status.neededKeys, keyIdText(keyId)] };
}

export function plainByDefault(nodeId: string, key: string): string {
  const remedy =
    `run \`cairn backup start\` for another folder or prefix with --key ${key}, and then delete the plain files. ` +
    'To keep it unencrypted, repeat its `cairn backup start` with --key plain';
  return `the backup is not encrypted, although node ${nodeId} is; ${remedy}`;
}

function lacking(nodes: readonly string[], keyId: KeyId): string {
  const who = nodes.length === 1 ? `node ${nodes[0]} lacks` : `nodes ${nodes.join(', ')} lack`;
  return `every node needs encryption key ${keyIdText(keyId)} to run the backup, and ${who} it; ${REMEDY}`;
}
