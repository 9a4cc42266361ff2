// A mirror executes no write. It sends each one to the source, once, with its user and its idempotency
// key or session. While the source is out of reach, writes are refused and nothing is queued.

import { CairnError, errorOrThrow } from '../base/errors.js';
import { decodeResponse } from '../codec/client-protocol.js';
import { FRAME_HEADER_BYTES } from '../codec/frame.js';
import { encodeCommandFrame, outcomeOf } from '../commands/command-codec.js';
import { ownCommand } from '../commands/command-table.js';
import type { Command, Done, Outcome } from '../commands/command.js';
import type { SourceLink } from './link.js';
import type { Role } from './role.js';

export interface ForwardingOptions {
  readonly role: Role;
  /** Null if the node was started without `--mirror-from`. */
  readonly link: SourceLink | null;
  readonly requestTimeoutMs: number;
}

export class Forwarding {
  readonly #options: ForwardingOptions;

  constructor(options: ForwardingOptions) {
    this.#options = options;
  }

  write(command: Command, done: Done): void {
    this.#send(ownCommand(command)).then(done, (error: unknown) => done(errorOrThrow(error)));
  }

  async #send(command: Command): Promise<Outcome> {
    const { link, role, requestTimeoutMs } = this.#options;
    if (link === null) throw noSource();
    const connection = link.ready ?? (await link.connect());
    const write = encodeCommandFrame(1, command).subarray(FRAME_HEADER_BYTES);
    try {
      const { written } = await connection.call({ historyId: role.state.history?.id ?? '', write }, requestTimeoutMs);
      const outcome = written ? outcomeOf(command, decodeResponse(written, 0, written.length)) : null;
      return outcome ?? new CairnError('protocol_error', 'expected the answer to a write, found another');
    } catch (error) {
      const { code, message } = errorOrThrow(error);
      if (code !== 'read_only' && code !== 'mirror_refused') throw error;
      // The source has changed. The next write looks for the new one.
      connection.end();
      throw new CairnError('unavailable', `${connection.endpoint} is not the source of this mirror: ${message}`);
    }
  }
}

export function noSource(): CairnError {
  return new CairnError('unavailable', 'this cluster is a mirror, and the node was started without --mirror-from');
}
