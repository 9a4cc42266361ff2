// gRPC's health protocol (grpc.health.v1). It reports what `/readyz` reports, without the check `connections`. As in
// etcd, the only known service is the whole server, whose name is empty.

import { CairnError } from '../../../base/errors.ts';
import type { RequestHandler, ResponseStream } from '../../../database/etcd/streams.ts';
import type { Service } from '../../../database/service/service.ts';
import type { EtcdMessages } from '../../../encoding/codec/etcd-messages.ts';
import type { Clock, Timer } from '../../../ports/clock.ts';

type Request = EtcdMessages['HealthCheckRequest'];
type Response = EtcdMessages['HealthCheckResponse'];

export interface HealthSource {
  readonly service: Pick<Service, 'readiness'>;
  readonly clock: Clock;
}

const STATUS = { serving: 1, notServing: 2, serviceUnknown: 3 } as const;
const POLL_MS = 1000;

export async function checkHealth(request: Request, source: HealthSource): Promise<Response> {
  const status = statusOf(request, source);
  if (status === STATUS.serviceUnknown) throw new CairnError('name_not_found', 'unknown service');
  return { status };
}

/** Sends the status at once, and again whenever it has changed. */
export function watchHealth(stream: ResponseStream<Response>, source: HealthSource): RequestHandler<Request> {
  let timer: Timer | null = null;
  const poll = (request: Request, sent: number | null): void => {
    const status = statusOf(request, source);
    timer = source.clock.setTimer(POLL_MS, () => poll(request, status));
    if (status !== sent) stream.send({ status });
  };
  return {
    receive(request) {
      if (timer === null) poll(request, null);
      return null;
    },
    requestsEnded() {
      if (timer === null) stream.end(null);
    },
    close: () => timer?.cancel(),
  };
}

function statusOf(request: Request, { service }: HealthSource): number {
  if (request.service !== '') return STATUS.serviceUnknown;
  return service.readiness().ready ? STATUS.serving : STATUS.notServing;
}
