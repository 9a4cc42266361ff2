import { NO_BYTES } from '../../base/bytes.ts';
import { CairnError } from '../../base/errors.ts';
import { principalOf, rolesField, userField, type Principal } from '../../base/principal.ts';
import { checkIndexes } from '../../encoding/codec/part-protocol.ts';
import { decodePeerMessage, peerWire } from '../../encoding/codec/peer-protocol.ts';
import { jsonCodec, type Rpc } from '../../replication/peers/rpc.ts';
import type { Task } from './collector.ts';
import type { Rank } from './rank.ts';
import type { Part } from './local-candidates.ts';

/** Asks a node to continue with a part for a bounded time. */
export interface StepRequest extends Part {
  /** The bound that the page has so far. */
  readonly bound: Rank | null;
  readonly user?: Principal | undefined;
}

export interface StepResponse {
  /** What the candidates between the two positions have given. */
  readonly partial: Uint8Array;
  readonly examined: number;
  readonly indexRows: number;
  /** True if the step has given up a tentative plan. Only its counts are valid then. */
  readonly prefersScan: boolean;
  /** Null: nothing is left that the page needs. */
  readonly position: Uint8Array | null;
}

const TASK = jsonCodec<Omit<Task, 'after'>>(
  'a query and its plan',
  ({ request, plan }) => typeof request.prefix === 'string' && Array.isArray(plan.order) && plan.index !== undefined,
);

export const QUERY_STEP: Rpc<StepRequest, StepResponse> = {
  number: peerWire.Rpc.QUERY_STEP,
  request: {
    encode: ({ task: { request, plan, after }, revision, partitions, indexes, position, earlierRows, bound, user }) =>
      peerWire.QueryStep.encode({
        revision,
        partitions: [...partitions],
        indexes: [...indexes],
        task: TASK.encode({ request, plan }),
        after,
        bound,
        position,
        earlierRows: earlierRows ?? 0,
        user: userField(user),
        roles: rolesField(user),
      }).finish(),
    decode(bytes) {
      const step = decodePeerMessage(peerWire.QueryStep, bytes);
      const { revision, partitions, indexes } = step;
      checkIndexes(partitions, indexes);
      if (new Set(partitions).size < partitions.length) {
        throw new CairnError(
          'protocol_error',
          'another node sent an invalid query request, which lists a partition twice',
        );
      }
      return {
        task: { ...TASK.decode(step.task ?? NO_BYTES), after: rankOf(step.after) },
        revision,
        partitions,
        indexes,
        position: new Uint8Array(step.position ?? NO_BYTES),
        earlierRows: step.earlierRows,
        bound: rankOf(step.bound),
        user: step.user ? principalOf(step.user, step.roles) : undefined,
      };
    },
  },
  response: {
    encode: (response) => peerWire.QueryStepAnswer.encode(response).finish(),
    decode(bytes) {
      const { partial, examined, indexRows, prefersScan, position } = decodePeerMessage(
        peerWire.QueryStepAnswer,
        bytes,
      );
      const next = position ? new Uint8Array(position) : null;
      return { partial: partial ?? NO_BYTES, examined, indexRows, prefersScan, position: next };
    },
  },
};

/** Copies, because a view would take its whole frame along to a worker. */
function rankOf(fields: { fields?: Uint8Array | null; key?: Uint8Array | null } | null | undefined): Rank | null {
  if (!fields) return null;
  return { fields: new Uint8Array(fields.fields ?? NO_BYTES), key: new Uint8Array(fields.key ?? NO_BYTES) };
}
