import type { Node } from '../../src/server/node/node.ts';

/**
 * Rule consumers-keep-their-history: whether a compaction that began now would keep what a consumer
 * at this checkpoint needs. Null, or what is wrong. A snapshot may have raised the floor above the
 * checkpoint, and from there it must not rise further.
 */
export function checkRetention({ engine, host }: Pick<Node, 'engine' | 'host'>, checkpoint: number): string | null {
  const next = engine.history.attainableAt(host.now());
  if (next <= Math.max(checkpoint, engine.history.floor)) return null;
  return `would drop the history up to @${next}, although a consumer is at @${checkpoint}`;
}
