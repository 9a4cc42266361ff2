import { CairnError } from '../../base/errors.ts';

/** uWebSockets.js does not say why it can't listen, so both servers name the two likely causes. */
export function portTaken(host: string, port: number, cause?: unknown): CairnError {
  const problem = `port ${port} on ${host} is taken, or ${host} is not an address of this machine`;
  return new CairnError('configuration', `${problem}; choose another with the port and host options`, { cause });
}
