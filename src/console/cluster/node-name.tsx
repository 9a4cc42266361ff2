import type { ComponentChildren, JSX } from 'preact';
import type { ClusterState } from './health.ts';

const COLORS = 8;

/** The class of a node's color. The name of the node always stands beside it. */
export function colorOf({ nodes }: Pick<ClusterState, 'nodes'>, id: string | null): string {
  const index = nodes.findIndex((node) => node.id === id);
  return index === -1 ? 'node-none' : `node-${index % COLORS}`;
}

interface NodeNameProps {
  readonly state: Pick<ClusterState, 'nodes'>;
  /** Null stands for a missing leader. */
  readonly id: string | null;
  readonly children?: ComponentChildren;
}

/** A node's color and name. A long name wraps and is never cut, because names often differ only at their end. */
export function NodeName({ state, id, children }: NodeNameProps): JSX.Element {
  return (
    <span class="node-name">
      <span class={`node-dot ${colorOf(state, id)}`} aria-hidden="true" />
      <span>
        {id ?? 'No leader'}
        {children}
      </span>
    </span>
  );
}
