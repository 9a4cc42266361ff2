import { CorruptionError } from '../../base/errors.ts';

/** Adds the way out to damage that keeps a node from starting. Other errors are returned as they are. */
export function withRemedy(error: unknown, dataDir: string, mayHaveReplicas = true): unknown {
  if (!(error instanceof CorruptionError)) return error;
  const others = mayHaveReplicas
    ? 'If other nodes have the data, replace this node. Otherwise'
    : 'No other node has this data, so';
  const salvage = `cairn salvage --data-dir ${dataDir} TARGET`;
  return error.withRemedy(
    'The data directory is damaged. If it is a copy that was interrupted, copy all files again. ' +
      `${others} restore a backup, or save the readable data with \`${salvage}\``,
  );
}
