import type { Overview } from './overview.js';

/** How far an upgrade of the cluster has come (docs/operate/upgrade.md). */
export interface UpgradeState {
  /**
   * `done`: no node that answers can run more than the cluster version. `rolling`: some can, and
   * others can't. `due`: all that answer can.
   */
  readonly step: 'done' | 'rolling' | 'due';
  /** The highest version that all nodes that answer can run. */
  readonly version: number;
  readonly sentence: string;
}

/** Null when all nodes run a release that does not report versions. */
export function upgradeState({ clusterVersion, nodes }: Overview): UpgradeState | null {
  if (clusterVersion === null) return null;
  const versions = nodes.flatMap(({ highestVersion }) => highestVersion ?? []);
  const [lowest, highest] = [Math.min(...versions), Math.max(...versions)];
  const current = `cluster version ${clusterVersion}`;
  if (highest <= clusterVersion) return { step: 'done', version: clusterVersion, sentence: current };
  if (lowest <= clusterVersion) {
    const old = nodes.filter(({ highestVersion }) => highestVersion === lowest).map(({ id }) => id);
    const sentence = `${current}; for version ${highest}, restart ${old.join(', ')} with the new release`;
    return { step: 'rolling', version: clusterVersion, sentence };
  }
  const who = versions.length === nodes.length ? 'all nodes' : 'the nodes that answer';
  return {
    step: 'due',
    version: lowest,
    sentence: `${current}; ${who} can run ${lowest}: see \`cairn cluster upgrade\``,
  };
}
