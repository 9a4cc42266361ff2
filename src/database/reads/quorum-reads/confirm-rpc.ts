import { CairnError } from '../../../base/errors.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import type { Revision } from '../../../base/times.ts';
import { MAX_PEER_REVISION, peerWire } from '../../../encoding/codec/peer-protocol.ts';
import { MAX_VARINT_BYTES, VarintReader, writeVarint } from '../../../encoding/codec/varint.ts';
import type { GroupHost } from '../../../replication/groups/group-host.ts';
import type { Group } from '../../../replication/groups/group.ts';
import type { Rpc } from '../../../replication/peers/rpc.ts';
import type { Configuration } from '../../../replication/raft/configuration.ts';
import type { MemberId } from '../../../replication/raft/entry.ts';

/** Member `from` asks member `to` whether it is still in `term`. One of the two leads that term. */
export interface TermQuestion {
  readonly partition: number;
  readonly term: number;
  readonly from: MemberId;
  readonly to: MemberId;
}

/** Stands for the index of a member that does not confirm the term. */
export const NOT_CONFIRMED = 0;
/** Stands for the index of a follower that confirms. The asking leader has its own. */
export const FOLLOWS = 1;

export interface ConfirmedTerms {
  /** No write, read or scan of the partitions that the node leads has judged expiry later. */
  readonly clock: Revision;
  /** For each question: the commit index of a leader, `FOLLOWS` or `NOT_CONFIRMED`. */
  readonly indexes: readonly number[];
}

const NUMBERS_PER_QUESTION = 4;

/** Both bodies are bare varints, as the generated code would make objects for each number. */
export const CONFIRM: Rpc<readonly TermQuestion[], ConfirmedTerms> = {
  number: peerWire.Rpc.CONFIRM_TERMS,
  request: {
    encode(questions) {
      const numbers: number[] = [];
      for (const { partition, term, from, to } of questions) numbers.push(partition, term, from, to);
      return encodeNumbers(numbers);
    },
    decode(bytes) {
      const numbers = decodeNumbers(bytes);
      if (numbers.length % NUMBERS_PER_QUESTION !== 0) {
        const problem =
          'another node sent an invalid request to confirm a read: ' +
          `expected ${NUMBERS_PER_QUESTION} numbers for each partition, found ${numbers.length} in all`;
        throw new CairnError('protocol_error', problem);
      }
      const questions: TermQuestion[] = [];
      for (let i = 0; i < numbers.length; i += NUMBERS_PER_QUESTION) {
        questions.push({ partition: numbers[i]!, term: numbers[i + 1]!, from: numbers[i + 2]!, to: numbers[i + 3]! });
      }
      return questions;
    },
  },
  response: {
    encode: ({ clock, indexes }) => encodeNumbers([...indexes, Math.min(clock, MAX_PEER_REVISION)]),
    decode(bytes) {
      const indexes = decodeNumbers(bytes);
      const clock = indexes.pop();
      if (clock === undefined)
        throw new CairnError(
          'protocol_error',
          'another node could not confirm the read: its response lacks a timestamp',
        );
      return { clock, indexes };
    },
  },
};

function encodeNumbers(numbers: readonly number[]): Uint8Array {
  const bytes = Buffer.allocUnsafe(numbers.length * MAX_VARINT_BYTES);
  let end = 0;
  for (const number of numbers) end = writeVarint(bytes, end, number);
  return bytes.subarray(0, end);
}

function decodeNumbers(bytes: Uint8Array): number[] {
  const reader = new VarintReader(bytes, 0, bytes.length, 'a confirmation of terms');
  const numbers: number[] = [];
  try {
    while (reader.at < reader.end) numbers.push(reader.varint());
  } catch (error) {
    throw new CairnError('protocol_error', (error as Error).message, { cause: error });
  }
  return numbers;
}

/** Whether the two members are a quorum. While the voters change, no pair counts as one. */
export function areQuorum({ joint, voters }: Configuration, a: MemberId, b: MemberId): boolean {
  return !joint && voters.length <= 3 && a !== b && voters.includes(a) && voters.includes(b);
}

/** Answers the questions of another node. It changes no Raft core, and waits for nothing. */
export function confirmTerms(host: GroupHost, questions: readonly TermQuestion[]): ConfirmedTerms {
  // Until no member is missing, this data directory may belong to another member (rule new-directory-new-member).
  const takesPart = host.missingMembers.length === 0;
  let clock = host.now();
  let leadsAny = false;
  const indexes = questions.map((question) => {
    const group = host.groups[question.partition];
    if (group === undefined || !takesPart) return NOT_CONFIRMED;
    leadsAny ||= group.isServing;
    clock = Math.max(clock, group.raft.latestTimestamp);
    return indexOf(group, question);
  });
  if (leadsAny) host.readElsewhere();
  return { clock, indexes };
}

function indexOf({ raft, isServing }: Group, { term, from, to }: TermQuestion): number {
  if (raft.id !== to || raft.repairing) return NOT_CONFIRMED;
  if (bugPlanted('pair-read-any-term')) return isServing ? raft.commitIndex : FOLLOWS;
  if (raft.term !== term) return NOT_CONFIRMED;
  if (raft.leader === from) return FOLLOWS;
  // A leader that serves has committed an entry of its term (rule no-op-before-reads).
  return isServing && areQuorum(raft.configuration, from, to) ? raft.commitIndex : NOT_CONFIRMED;
}
