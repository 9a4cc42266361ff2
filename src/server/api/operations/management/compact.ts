import { reportUnexpected } from '../../http/response/answer.ts';
import { described, object, problem } from '../openapi-parts.ts';
import { IDEMPOTENT, jsonRoute, managementOperation } from './json-route.ts';

/** Merges all tables of this node, erases its write-ahead log, and answers when that is done. */
export const COMPACT = managementOperation(
  jsonRoute({
    ...IDEMPOTENT,
    method: 'post',
    path: '/api/v1/compact',
    operationId: 'compact',
    summary: 'Compact the tables of this node',
    responses: {
      200: described(
        'the compaction has finished',
        object({ compacted: { const: true }, logErased: { type: 'boolean' }, durationMs: { type: 'integer' } }),
      ),
      507: problem('disk_full: not enough space to rewrite all tables'),
    },
    async answer({ exchange }, { compact }) {
      const { clock } = exchange.context;
      const startedMs = clock.monotonicMs();
      const logErased = await compact().catch((error: unknown) => {
        // The compaction goes on when the client leaves, and its failure must not go unnoticed.
        if (!exchange.isOpen) reportUnexpected(exchange, error);
        throw error;
      });
      return { compacted: true, logErased, durationMs: Math.round(clock.monotonicMs() - startedMs) };
    },
  }),
);
