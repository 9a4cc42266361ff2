import assert from 'node:assert/strict';
import { DEFAULT_TCP_LIMITS } from '../../../../src/server/api/binary/limits.ts';
import type { CheckedCommand } from '../../../../src/server/api/binary/requests.ts';
import type { Session } from '../../../../src/server/api/operations/binary-request.ts';
import { operationOf } from '../../../../src/server/api/operations/table.ts';
import { decodeRequest } from '../../../../src/encoding/codec/client-protocol.ts';
import { FRAME_HEADER_BYTES } from '../../../../src/encoding/codec/frame.ts';
import type { Command } from '../../../../src/database/commands/command.ts';

/** The command that the server makes of the frame of a write. */
export function decodedCommand(frame: Uint8Array): Command {
  const request = decodeRequest(Buffer.from(frame), FRAME_HEADER_BYTES, frame.length);
  const written: Command[] = [];
  const requests = {
    checks: { partitionCount: 64, limits: DEFAULT_TCP_LIMITS, checkJson: () => null },
    write: (_sink: unknown, _request: unknown, { command }: CheckedCommand) => written.push(command),
  };
  operationOf(request.body!).request.handle({ requests } as unknown as Session, request, request[request.body!]!);
  assert.equal(written.length, 1);
  return written[0]!;
}
