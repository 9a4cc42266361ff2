import type { Service } from '../../database/service/service.ts';
import type { RequestDetails } from '../observability/request-details.ts';

export type StepCalls = Pick<Service, 'partitionCount' | 'get' | 'openScan' | 'query' | 'write'>;

/** The service for a request that selects keys and then writes them. It reports the plan and the writes to `details`. */
export function observedCalls(service: Service, details: RequestDetails | undefined): StepCalls {
  return {
    partitionCount: service.partitionCount,
    get: (key, options) => service.get(key, options),
    openScan: (options) => service.openScan(options),
    query: (request, options) => service.query(request, { ...options, progress: details }),
    write: (command, done) => service.write(command, details?.writes?.observe(command, done) ?? done),
  };
}
