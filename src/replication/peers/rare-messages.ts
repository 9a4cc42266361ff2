import { CairnError } from '../../base/errors.ts';
import { decodePeerMessage, peerWire, type SnapshotFields } from '../../encoding/codec/peer-protocol.ts';
import { Configuration, type Member } from '../raft/configuration.ts';
import type { Message, SnapshotMeta } from '../raft/message.ts';
import { MEMBER_ROLES } from './message-writer.ts';

const { RaftMessageType } = peerWire;

/**
 * Decodes a message of an election, a repair or a snapshot with the generated code. Returns null
 * for a type that only a later version knows. Throws `protocol_error`.
 */
export function readRareMessage(bytes: Uint8Array): Message | null {
  const fields = decodePeerMessage(peerWire.RaftMessage, bytes);
  const { type, group, from, to, term, index, logTerm, token, clock, hintIndex, pre, transfer, granted, lost } = fields;
  const envelope = { group, from, to, term };
  switch (type) {
    case RaftMessageType.APPEND_REJECT:
      return { type: 'append_reject', ...envelope, rejectedIndex: index, hintIndex, hintTerm: logTerm, lost, clock };
    case RaftMessageType.VOTE:
      return { type: 'vote', ...envelope, pre, transfer, lastIndex: index, lastTerm: logTerm };
    case RaftMessageType.VOTE_REPLY:
      return { type: 'vote_reply', ...envelope, pre, granted, clock };
    case RaftMessageType.TIMEOUT_NOW:
      return { type: 'timeout_now', ...envelope };
    case RaftMessageType.SNAPSHOT:
      if (!fields.snapshot) throw malformed('its fields', 'none');
      return { type: 'snapshot', ...envelope, snapshot: snapshotOf(fields.snapshot) };
    case RaftMessageType.REPAIR:
      return { type: 'repair', ...envelope, token };
    case RaftMessageType.REPAIR_REPLY:
      return { type: 'repair_reply', ...envelope, token, lastIndex: index };
    case RaftMessageType.DAMAGED:
      return { type: 'damaged', ...envelope };
    case RaftMessageType.TERM_NOTICE:
      return { type: 'term_notice', ...envelope };
    default:
      return null;
  }
}

/** Validates the configuration first, because an invalid configuration would crash the process in its constructor. */
function snapshotOf(fields: SnapshotFields): SnapshotMeta {
  const members = (fields.members ?? []).map((member): Member => {
    const incoming = MEMBER_ROLES[member.incoming ?? 0];
    if (incoming === undefined) throw malformed('a role', `${member.incoming}`);
    const directory = { nodeId: member.nodeId ?? '', incarnation: member.incarnation ?? '' };
    return { id: member.id ?? 0, ...directory, incoming, outgoing: member.outgoing ?? false };
  });
  const joint = fields.joint ?? false;
  if (joint !== members.some(({ outgoing }) => outgoing))
    throw malformed('outgoing voters exactly when joint', `joint: ${joint}`);
  if (new Set(members.map(({ id }) => id)).size < members.length) throw malformed('each member once', 'one twice');
  return {
    index: fields.index ?? 0,
    term: fields.term ?? 0,
    revision: fields.revision ?? 0,
    configuration: new Configuration(members, joint),
    configIndex: fields.configIndex ?? 0,
    floor: fields.floor ?? 0,
  };
}

function malformed(expected: string, found: string): CairnError {
  return new CairnError(
    'protocol_error',
    `another node sent a snapshot with an invalid description: expected ${expected}, found ${found}`,
  );
}
