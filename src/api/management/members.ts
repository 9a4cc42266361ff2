import { CairnError } from '../../base/errors.js';
import type { ClusterMap, MapNode } from '../../cluster/members/cluster-map.js';
import { addressText } from '../../cluster/members/members.js';
import type { Membership } from '../../cluster/members/membership.js';
import type { NodeMoves } from '../../cluster/members/moves.js';
import type { ClusterAnswer } from '../../cluster/members/requests.js';
import { readBody } from '../http/request/body.js';
import type { Exchange } from '../http/exchange.js';
import { parseObject, unexpected } from './json-body.js';

/** The part of `Membership` that the management port uses. */
export type Members = Pick<Membership, 'request' | 'lead' | 'map' | 'moves'>;

const MAX_BODY_BYTES = 4096;
const FIELDS: ReadonlySet<string> = new Set(['id', 'weight', 'state']);

const NOTHING: NodeMoves = { toCome: 0, toGo: 0 };

/** A node of the cluster map, as users see it. */
export interface MemberEntry {
  readonly id: string;
  readonly state: MapNode['state'];
  readonly weight: number;
  /** The address at which the other nodes reach it. */
  readonly address: string;
}

/** `members` in the answer to `GET /api/v1/cluster`. */
export interface MembersStatus {
  /** Of the cluster map. */
  readonly epoch: number;
  /** As in `Moves`. */
  readonly waiting: number;
  readonly moving: number;
  readonly nodes: readonly (MemberEntry & NodeMoves)[];
}

/** Null: the cluster has no map yet. */
export function membersStatus({ map, moves }: Members): MembersStatus | null {
  if (map === null || moves === null) return null;
  const { waiting, moving } = moves;
  const nodes = memberEntries(map).map((node) => ({ ...node, ...(moves.nodes.get(node.id) ?? NOTHING) }));
  return { epoch: map.epoch, waiting, moving, nodes };
}

function memberEntries({ nodes }: ClusterMap): MemberEntry[] {
  return nodes.map(({ nodeId, state, weight, host, port }) => ({
    id: nodeId,
    state,
    weight,
    address: addressText({ host, port }),
  }));
}

/** `POST /api/v1/cluster/nodes`: `{"id", "weight"?, "state"?: "active" or "draining"}`. */
export function changeNode(members: Members, exchange: Exchange): void {
  readBody(exchange, MAX_BODY_BYTES, (body) => {
    const { id, weight, state } = parseChange(body);
    const change = async (): Promise<ClusterAnswer> => {
      if (weight !== undefined) {
        const answer = await members.request({ kind: 'weight', nodeId: id, weight });
        if (state === undefined) return answer;
      }
      return members.request({ kind: 'state', nodeId: id, state: state! });
    };
    answerWith(exchange, 200, change());
  });
}

/** `POST /api/v1/cluster/partitions/{n}/leader`: `{"node"}`. Answers when that node leads it. */
export function changeLeader(members: Members, exchange: Exchange, partition: string): void {
  readBody(exchange, MAX_BODY_BYTES, (body) => {
    const expected = 'expected {"node": "n2"}';
    const found = parseObject(body, expected);
    const { node } = found;
    if (typeof node !== 'string' || node === '' || Object.keys(found).length !== 1) throw unexpected(expected, found);
    if (!/^\d{1,9}$/.test(partition)) {
      throw new CairnError('invalid_request', `expected the number of a partition, found "${partition.slice(0, 100)}"`);
    }
    members.lead(Number(partition), node).then(
      ({ leader }) =>
        exchange.answer(200, 'application/json', JSON.stringify({ partition: Number(partition), leader })),
      (error: unknown) => exchange.fail(error),
    );
  });
}

/** `DELETE /api/v1/cluster/nodes/{id}`: the node gives its replicas away, then leaves. */
export function removeNode(members: Members, exchange: Exchange, nodeId: string): void {
  answerWith(exchange, 202, members.request({ kind: 'state', nodeId, state: 'leaving' }));
}

function answerWith(exchange: Exchange, status: number, answer: Promise<ClusterAnswer>): void {
  answer.then(
    ({ map }) => {
      const body = JSON.stringify({ epoch: map.epoch, nodes: memberEntries(map) });
      exchange.answer(status, 'application/json', body);
    },
    (error: unknown) => exchange.fail(error),
  );
}

function parseChange(body: Uint8Array): { id: string; weight?: number; state?: 'active' | 'draining' } {
  const expected = 'expected {"id": "n2", "weight": 2} or {"id": "n2", "state": "draining" or "active"}';
  const found = parseObject(body, expected);
  const { id, weight, state } = found;
  const isRight =
    typeof id === 'string' &&
    (weight === undefined || typeof weight === 'number') &&
    (state === undefined || state === 'active' || state === 'draining') &&
    (weight !== undefined || state !== undefined) &&
    Object.keys(found).every((name) => FIELDS.has(name));
  if (!isRight) throw unexpected(expected, found);
  return {
    id,
    ...(weight === undefined ? {} : { weight }),
    ...(state === undefined ? {} : { state }),
  };
}
