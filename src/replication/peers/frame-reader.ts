import type { CairnError } from '../../base/errors.ts';
import { FieldReader, malformed } from '../../encoding/codec/peer-fields.ts';
import {
  MAX_FRAME_ITEMS,
  MAX_PEER_REVISION,
  TAG,
  decodePeerFrame,
  peerWire,
  type PeerFrame,
} from '../../encoding/codec/peer-protocol.ts';
import { NO_DATA, type Entry } from '../raft/entry.ts';
import type { Message } from '../raft/message.ts';
import type { FramePart } from './frame-parts.ts';
import { unzigzag } from './heartbeat-packer.ts';
import { ENTRY_KINDS } from './message-writer.ts';
import { readRareMessage } from './rare-messages.ts';
import type { ReceivedCall } from './rpc.ts';

const T = TAG.message;
const { RaftMessageType } = peerWire;
const MAX_PREV_INDEX = Number.MAX_SAFE_INTEGER - MAX_FRAME_ITEMS;

export interface ReceivedRequest extends ReceivedCall {
  readonly id: number;
}

export interface ReceivedResponse {
  readonly id: number;
  readonly body: Uint8Array;
  /** A value of the enum AnswerStatus. An unknown value is treated as `LOST`. */
  readonly status: number;
}

/**
 * Decodes frames of proto/peer.proto by hand. The generated code reads rare fields (hello, bulk)
 * and rare messages. The lists grow until their owner takes them. Entry data and bodies are views
 * of the frame's bytes.
 */
export class FrameReader extends FieldReader {
  messages: Message[] = [];
  requests: ReceivedRequest[] = [];
  responses: ReceivedResponse[] = [];
  /** The ids of the latest ping and pong, or 0. */
  ping = 0;
  pong = 0;
  /** The clock that came with the newest pong, or 0. */
  pongClock = 0;
  /** The newest log position that came with a pong, or 0. */
  logPosition = 0;
  /** The part of a longer frame that the last frame holds. */
  part: FramePart | null = null;
  /** The last frame, if it has rare fields. */
  rare: PeerFrame | null = null;
  /** Messages of types that only a later version knows. */
  unknownMessages = 0;
  #items = 0;

  takeMessages(): Message[] {
    const taken = this.messages;
    this.messages = [];
    return taken;
  }

  takeRequests(): ReceivedRequest[] {
    const taken = this.requests;
    this.requests = [];
    return taken;
  }

  takeResponses(): ReceivedResponse[] {
    const taken = this.responses;
    this.responses = [];
    return taken;
  }

  /** Throws `protocol_error`. The lists then contain the items that precede the malformed bytes. */
  read(bytes: Uint8Array, start: number, end: number): void {
    this.bytes = bytes;
    this.at = start;
    this.end = end;
    this.#items = 0;
    this.rare = null;
    this.part = null;
    while (this.at < end) {
      const tag = this.varint();
      switch (tag) {
        case TAG.frame.messages:
          this.#message(this.enter());
          break;
        case TAG.frame.heartbeats:
          this.#heartbeats(this.enter());
          break;
        case TAG.frame.heartbeatReplies:
          this.#replies(this.enter(), 'heartbeat_reply');
          break;
        case TAG.frame.appends:
          this.#appends(this.enter());
          break;
        case TAG.frame.appendReplies:
          this.#replies(this.enter(), 'append_reply');
          break;
        case TAG.frame.requests:
          this.#request(this.enter());
          break;
        case TAG.frame.answers:
          this.#response(this.enter());
          break;
        case TAG.frame.ping:
          this.ping = this.#ping(this.enter());
          break;
        case TAG.frame.pong:
          this.pong = this.#ping(this.enter());
          break;
        case TAG.frame.part:
          this.part = this.#part(this.enter());
          break;
        default:
          this.rare ??= decodePeerFrame(bytes, start, end);
          this.skip(tag);
      }
    }
    this.bytes = NO_DATA;
  }

  #countItem(): void {
    if (++this.#items > MAX_FRAME_ITEMS) throw malformed(`at most ${MAX_FRAME_ITEMS} items in a frame`, 'more');
  }

  /** Reads the frequent messages by hand, and `tail`, whose entries are not copied. */
  #message(outer: number): void {
    this.#countItem();
    const start = this.at;
    let type = 0;
    let group = 0;
    let from = 0;
    let to = 0;
    let term = 0;
    let index = 0;
    let logTerm = 0;
    let token = 0;
    let clock = 0;
    let refused = 0;
    let entries: Entry[] | null = null;
    let firstEntry = 0;
    while (this.at < this.end) {
      const tag = this.tag();
      if (tag === T.type) type = this.varint();
      else if (tag === T.group) group = this.varint();
      else if (tag === T.from) from = this.varint();
      else if (tag === T.to) to = this.varint();
      else if (tag === T.term) term = this.varint();
      else if (tag === T.index) index = this.varint();
      else if (tag === T.logTerm) logTerm = this.varint();
      else if (tag === T.token) token = this.varint();
      else if (tag === T.clock) clock = this.fixed64();
      else if (tag === T.entries) {
        // All protobuf writers put `index` in front of the entries. Checked below.
        if (entries === null) {
          firstEntry = index + 1;
          entries = [];
        }
        entries.push(this.#entry(this.enter(), firstEntry + entries.length));
      } else if (tag === T.refused) refused = this.varint();
      else this.skip(tag);
    }
    this.leave(outer);
    switch (type) {
      case RaftMessageType.TAIL: {
        if (entries !== null && firstEntry !== index + 1) throw malformed('the index before the entries', 'it behind');
        const prevIndex = checkedPrevIndex(index);
        entries ??= [];
        this.messages.push({ type: 'tail', group, from, to, term, prevIndex, prevTerm: logTerm, entries });
        return;
      }
      case RaftMessageType.READ:
        this.messages.push({ type: 'read', group, from, to, term, token });
        return;
      case RaftMessageType.READ_REPLY:
        this.messages.push({ type: 'read_reply', group, from, to, term, token, refused: refused !== 0, index, clock });
        return;
      default:
        this.#rareMessage(start);
    }
  }

  /** Decodes the message that was just skipped, which begins at `start`. */
  #rareMessage(start: number): void {
    const message = readRareMessage(this.bytes.subarray(start, this.at));
    if (message === null) this.unknownMessages++;
    else this.messages.push(message);
  }

  #entry(outer: number, index: number): Entry {
    this.#countItem();
    let term = 0;
    let kind = 0;
    let revision = 0;
    let data = NO_DATA;
    while (this.at < this.end) {
      const tag = this.tag();
      switch (tag) {
        case TAG.entry.term:
          term = this.varint();
          break;
        case TAG.entry.kind:
          kind = this.varint();
          break;
        case TAG.entry.revision:
          revision = this.fixed64();
          break;
        case TAG.entry.data:
          data = this.view();
          break;
        default:
          this.skip(tag);
      }
    }
    this.leave(outer);
    return { term, index, kind: kindName(kind), revision, data };
  }

  /** Reads the rows that append-packer.ts writes. */
  #appends(outer: number): void {
    while (this.at < this.end) {
      this.#countItem();
      const group = this.varint();
      const from = this.varint();
      const to = this.varint();
      const term = this.varint();
      const commit = this.varint();
      const entryCount = this.varint() - 1;
      if (entryCount < 0) {
        this.messages.push({ type: 'commit', group, from, to, term, commit });
        continue;
      }
      const prevIndex = checkedPrevIndex(this.varint());
      const prevTerm = this.varint();
      const entries = entryCount === 0 ? [] : [this.#packedEntry(prevIndex + 1)];
      while (entries.length < entryCount) entries.push(this.#packedEntry(prevIndex + 1 + entries.length));
      this.messages.push({ type: 'append', group, from, to, term, prevIndex, prevTerm, commit, entries });
    }
    this.leave(outer);
  }

  #packedEntry(index: number): Entry {
    this.#countItem();
    return { term: this.varint(), index, kind: kindName(this.varint()), revision: this.fixed64(), data: this.view() };
  }

  #heartbeats(outer: number): void {
    let token = 0;
    let clock = 0;
    let confirmedClock = 0;
    let hasRows = false;
    while (this.at < this.end) {
      const tag = this.tag();
      switch (tag) {
        case TAG.heartbeats.token:
          if (hasRows) throw rowsBehind();
          token = this.varint();
          break;
        case TAG.heartbeats.clock:
          if (hasRows) throw rowsBehind();
          clock = this.fixed64();
          break;
        case TAG.heartbeats.confirmedClock:
          if (hasRows) throw rowsBehind();
          confirmedClock = this.fixed64();
          break;
        case TAG.heartbeats.rows: {
          hasRows = true;
          const batch = this.enter();
          while (this.at < this.end) {
            this.#countItem();
            this.messages.push({
              type: 'heartbeat',
              group: this.varint(),
              from: this.varint(),
              to: this.varint(),
              term: this.varint(),
              commit: this.varint(),
              token,
              clock: clockNear(clock, this.varint()),
              confirmedClock: clockNear(confirmedClock, this.varint()),
            });
          }
          this.leave(batch);
          break;
        }
        default:
          this.skip(tag);
      }
    }
    this.leave(outer);
  }

  #replies(outer: number, type: 'heartbeat_reply' | 'append_reply'): void {
    let token = 0;
    let clock = 0;
    let hasRows = false;
    while (this.at < this.end) {
      const tag = this.tag();
      switch (tag) {
        case TAG.heartbeatReplies.token:
          if (hasRows) throw rowsBehind();
          token = this.varint();
          break;
        case TAG.heartbeatReplies.clock:
          if (hasRows) throw rowsBehind();
          clock = this.fixed64();
          break;
        case TAG.heartbeatReplies.rows: {
          hasRows = true;
          const batch = this.enter();
          while (this.at < this.end) {
            this.#countItem();
            const group = this.varint();
            const from = this.varint();
            const to = this.varint();
            const term = this.varint();
            const index = this.varint();
            const rowClock = clockNear(clock, this.varint());
            if (type === 'append_reply') this.messages.push({ type, group, from, to, term, index, clock: rowClock });
            else this.messages.push({ type, group, from, to, term, token, index, clock: rowClock });
          }
          this.leave(batch);
          break;
        }
        default:
          this.skip(tag);
      }
    }
    this.leave(outer);
  }

  #request(outer: number): void {
    this.#countItem();
    let id = 0;
    let body = NO_DATA;
    let timeoutMs = 0;
    let rpc = 0;
    while (this.at < this.end) {
      const tag = this.tag();
      if (tag === TAG.request.id) id = this.varint();
      else if (tag === TAG.request.body) body = this.view();
      else if (tag === TAG.request.timeoutMs) timeoutMs = this.varint();
      else if (tag === TAG.request.rpc) rpc = this.varint();
      else this.skip(tag);
    }
    this.leave(outer);
    if (id === 0) throw malformed('a request id of at least 1', '0 or none');
    this.requests.push({ id, body, timeoutMs, rpc });
  }

  #response(outer: number): void {
    this.#countItem();
    let id = 0;
    let body = NO_DATA;
    let status = 0;
    while (this.at < this.end) {
      const tag = this.tag();
      if (tag === TAG.answer.id) id = this.varint();
      else if (tag === TAG.answer.body) body = this.view();
      else if (tag === TAG.answer.status) status = this.varint();
      else this.skip(tag);
    }
    this.leave(outer);
    this.responses.push({ id, body, status });
  }

  #part(outer: number): FramePart {
    let totalBytes = 0;
    let data = NO_DATA;
    while (this.at < this.end) {
      const tag = this.tag();
      if (tag === TAG.part.totalBytes) totalBytes = this.varint();
      else if (tag === TAG.part.data) data = this.view();
      else this.skip(tag);
    }
    this.leave(outer);
    return { totalBytes, data };
  }

  /** Reads a ping, or a pong, which has a clock. */
  #ping(outer: number): number {
    let id = 0;
    this.pongClock = 0;
    while (this.at < this.end) {
      const tag = this.tag();
      if (tag === TAG.ping.id) id = this.varint();
      else if (tag === TAG.ping.clock) this.pongClock = this.fixed64();
      else if (tag === TAG.ping.logPosition) this.logPosition = this.varint();
      else this.skip(tag);
    }
    this.leave(outer);
    return id;
  }
}

function checkedPrevIndex(index: number): number {
  if (index > MAX_PREV_INDEX) throw malformed('entries below 2^53', `the previous index ${index}`);
  return index;
}

/** An entry of an unknown kind cannot be skipped, because the log would then differ from the leader's. */
function kindName(kind: number): Entry['kind'] {
  const name = ENTRY_KINDS[kind];
  if (name === undefined) throw malformed('a kind of entry', `${kind}`);
  return name;
}

function clockNear(base: number, zigzagged: number): number {
  const clock = base + unzigzag(zigzagged);
  if (clock < 0 || clock > MAX_PEER_REVISION) throw malformed(`a clock of at most ${MAX_PEER_REVISION}`, `${clock}`);
  return clock;
}

function rowsBehind(): CairnError {
  return malformed('heartbeat rows after their shared fields', 'rows before them');
}
