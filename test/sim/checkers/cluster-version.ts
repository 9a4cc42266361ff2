import type { Host } from '../../../sim/cluster/host.ts';
import { LOWEST_VERSION } from '../../../src/base/versions.ts';
import { readCheckedJson } from '../../../src/encoding/codec/checked-json.ts';
import type { Group } from '../../../src/replication/groups/group.ts';
import { RowReader } from '../../../src/replication/groups/rows.ts';
import { CLUSTER_DATA, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import { nodeOf, versionOf, type ClusterMap } from '../../../src/replication/cluster/members/cluster-map.ts';
import { IDENTITY_FILE, type NodeIdentity } from '../../../src/replication/cluster/members/node-identity.ts';
import { DATA_DIR } from '../../../sim/cluster/sim-cluster.ts';
import { InvariantViolation } from '../../../sim/checkers/invariant-violation.ts';

const RULE = 'nothing-new-before-the-version';

/** Clients write keys with this prefix only through a node that has the pretend feature. */
export const NEW_KEY_PREFIX = 'new/';

export function storedIdentity({ machine }: Host): NodeIdentity {
  return readCheckedJson(machine.disk.blocking, `${DATA_DIR}/${IDENTITY_FILE}`) as NodeIdentity;
}

/**
 * Checks rule nothing-new-before-the-version in a cluster that began at the lowest version, and whose clients write
 * single keys. It judges by logs, maps and disks, not by what a node takes for its version.
 *
 * - Before a map with a higher version is in a log, no entry has a row of that version.
 * - Before somebody asks for an upgrade, the oldest release can open every data directory.
 * - No node of a map runs, or can start, a release below the version of that map.
 */
export class ClusterVersionChecker {
  /** The operator has asked for an upgrade. */
  isAsked = false;
  #isAppended = false;
  #newest: ClusterMap | null = null;
  readonly #checkedIndexes = new WeakMap<Group, number>();
  /** What is known of the disk in this life of a machine. Reading it after each event would take too long. */
  readonly #checkedVersions = new WeakMap<Host['machine'], number>();
  readonly #rows = new RowReader();

  /** The version of the newest map that any node has had. */
  get version(): number {
    return this.#newest === null ? LOWEST_VERSION : versionOf(this.#newest);
  }

  /** Must be called after each event. Throws an InvariantViolation. */
  look(hosts: readonly Host[]): void {
    for (const { running } of hosts) {
      if (running === null) continue;
      for (const group of running.node.host.allGroups) this.#lookAtLog(group);
      const { map } = running.node.membership;
      if (map !== null && map.epoch > (this.#newest?.epoch ?? 0)) this.#newest = map;
    }
    for (const host of hosts) this.#lookAtRelease(host);
  }

  #lookAtLog(group: Group): void {
    if (this.#isAppended || !group.isPresent) return;
    const { raft } = group;
    const rows = this.#rows;
    const checked = Math.max(group.appliedIndex, raft.baseIndex, this.#checkedIndexes.get(group) ?? 0);
    for (let index = checked + 1; index <= raft.lastIndex; index++) {
      const { kind, data, revision } = raft.entry(index);
      if (kind !== 'normal') continue;
      const text = Buffer.from(data).toString('latin1');
      rows.open(data, 0, data.length, revision);
      while (rows.next()) {
        const key = Buffer.from(rows.bytes.subarray(rows.keyStart, rows.keyStart + rows.keyLength)).toString();
        const isMap = rows.namespace === CLUSTER_DATA && key === 'cluster-map';
        const isRaised = isMap && !text.includes(`"version":${LOWEST_VERSION}`);
        if (isRaised && this.isAsked) this.#isAppended = true;
        else if (isRaised || (rows.namespace === USER_DATA && key.startsWith(NEW_KEY_PREFIX))) {
          throw new InvariantViolation(RULE, `${group.name} has a row ${key} of a later version`);
        }
      }
    }
    this.#checkedIndexes.set(group, raft.lastIndex);
  }

  #lookAtRelease(host: Host): void {
    const { name, machine, running, highestVersion, hasJoined } = host;
    const map = this.#newest;
    if (map === null || nodeOf(map, name) === undefined) return;
    const { version } = this;
    if (highestVersion < version && (running !== null || !hasJoined)) {
      throw new InvariantViolation(RULE, `${name} can run version ${highestVersion}, and is in a map of ${version}`);
    }
    if (!hasJoined || this.#checkedVersions.get(machine) === version) return;
    const needed = storedIdentity(host).format;
    if (needed < version || (needed > version && !this.isAsked)) {
      throw new InvariantViolation(RULE, `the directory of ${name} needs version ${needed} in a cluster of ${version}`);
    }
    this.#checkedVersions.set(machine, version);
  }
}
