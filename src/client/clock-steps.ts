import { wallMsAt, type ClockSteps } from '../base/clock-steps.ts';
import { encodeRequestFrame, type ResponseFields } from '../encoding/codec/client-protocol.ts';
import { CALLS_OF, type Calls } from './calls.ts';
import { invalid } from './errors.ts';
import { found } from './found.ts';
import type { CallOptions } from './options.ts';

/** The steps of the cluster's wall clock, as they were when the client's current connection was opened. */
export function clockStepsOf(client: object): ClockSteps {
  return stepsIn(CALLS_OF.get(client)?.pool.ready?.server.store);
}

/** Asks a node for the steps, because the clock may have stepped since the connection was opened. */
export async function readTimeOf(calls: Calls, revision: number, options: CallOptions): Promise<Date> {
  if (!Number.isSafeInteger(revision) || revision < 0)
    throw invalid('invalid_request', `revision: expected a revision, found ${found(revision)}`);
  return calls.unary(options, calls.pool, {
    isRead: true,
    encode: (id) => encodeRequestFrame({ id, ping: {} }),
    decode: ({ ping }) => new Date(wallMsAt(stepsIn(ping), revision)),
  });
}

function stepsIn(message: ResponseFields['ping']): ClockSteps {
  return (message?.clockSteps ?? []).map(({ after, revision, wallMs }) => ({
    after: after ?? 0,
    revision: revision ?? 0,
    wallMs: wallMs ?? 0,
  }));
}
