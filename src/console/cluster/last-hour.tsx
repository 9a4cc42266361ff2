import type { JSX } from 'preact';
import { useCallback, useState } from 'preact/hooks';
import type { ClusterSamples, Sample } from '../../client/management/bodies.ts';
import * as calls from '../../client/management/calls.ts';
import { send } from '../api/request.ts';
import { Pending } from '../parts/states.tsx';
import { clockTime } from '../parts/text.ts';
import { usePolled } from '../state/poll.ts';
import { combinedSamples } from './combined-samples.ts';
import type { ClusterState } from './health.ts';
import { Plots } from './plots.tsx';

const EVERY_MS = 10_000;
/** No node has this id. */
const ALL = '*';
/** Nodes that began to measure within this time have started together. */
const TOGETHER_MS = 30_000;

interface Shown {
  /** Null if the node has not sent its samples. */
  readonly samples: readonly Sample[] | null;
  /** What the plots lack. */
  readonly notes: readonly string[];
}

/**
 * The plots of one node or of the whole cluster. Other nodes are asked only when they are chosen.
 */
export function LastHour({ state: { asked, nodes } }: { readonly state: ClusterState }): JSX.Element {
  const [choice, setChoice] = useState(asked);
  const chosen = choice === ALL ? null : (nodes.find(({ id }) => id === choice)?.id ?? asked);
  return (
    <section class="last-hour" aria-labelledby="hour-title">
      <header>
        <h2 id="hour-title">The last hour of {chosen ?? 'the whole cluster'}</h2>
        {nodes.length > 1 && (
          <select
            aria-label="Whose plots to show"
            value={chosen ?? ALL}
            onChange={(event) => setChoice(event.currentTarget.value)}
          >
            <option value={ALL}>Whole cluster</option>
            {nodes.map(({ id }) => (
              <option key={id} value={id}>
                {id === asked ? `${id} (this node)` : id}
              </option>
            ))}
          </select>
        )}
      </header>
      <PolledPlots key={chosen ?? ALL} node={chosen} asked={asked} />
    </section>
  );
}

function PolledPlots({ node, asked }: { readonly node: string | null; readonly asked: string }): JSX.Element {
  const read = useCallback(
    async (signal: AbortSignal): Promise<Shown> => {
      if (node === asked) return { samples: (await send(calls.getSamples, { signal })).samples, notes: [] };
      const histories = await send(calls.getClusterSamples, { signal });
      return node === null ? ofCluster(histories) : ofNode(histories, node);
    },
    [node, asked],
  );
  const { value, error, again } = usePolled(read, EVERY_MS);
  if (value === null) {
    return (
      <div class="card">
        <Pending what="the last hour" error={error} onRetry={again} />
      </div>
    );
  }
  return (
    <>
      {value.notes.map((note) => (
        <p key={note} class="warning">
          {note}
        </p>
      ))}
      {value.samples !== null && <Plots node={node} samples={value.samples} />}
    </>
  );
}

function ofNode({ items, unreachable }: ClusterSamples, node: string): Shown {
  const samples = items.find(({ nodeId }) => nodeId === node)?.samples ?? null;
  const reason = unreachable.find(({ id }) => id === node)?.reason ?? 'there is no connection';
  return { samples, notes: samples === null ? [`${node} can't be shown: ${reason}.`] : [] };
}

function ofCluster({ items, unreachable }: ClusterSamples): Shown {
  const begins = items.map(({ nodeId, samples: [first] }) => ({
    nodeId,
    beginMs: first === undefined ? Infinity : Date.parse(first.at),
  }));
  const firstMs = Math.min(...begins.map(({ beginMs }) => beginMs));
  const late = begins
    .filter(({ beginMs }) => beginMs > firstMs + TOGETHER_MS)
    .map(({ nodeId, beginMs }) =>
      beginMs === Infinity
        ? `${nodeId} is left out of the plots: it has just started.`
        : `${nodeId} is left out of the plots before ${clockTime(beginMs)}, when it started.`,
    );
  return {
    samples: combinedSamples(items.map(({ samples }) => samples)),
    notes: [...unreachable.map(({ id, reason }) => `${id} is left out of the plots: ${reason}.`), ...late],
  };
}
