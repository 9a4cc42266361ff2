import { pathsOfFilter } from '../filter/filter.js';
import type { Path } from '../filter/path.js';
import type { AnyRequest } from './request.js';

/** Every path that a query or an aggregate mentions. */
export function pathsOfRequest(request: AnyRequest): Path[] {
  const paths = pathsOfFilter(request.filter);
  if (request.kind === 'aggregate') {
    for (const { path } of [...request.groupBy, ...request.compute]) paths.push(path);
  } else {
    for (const { path } of request.sort) paths.push(path);
    if (request.fields !== undefined) paths.push(...request.fields);
  }
  return paths;
}
