import { constants } from 'node:os';

/** The system's name of an error. For a used-up quota, Node.js has no code, and reports only the `errno`. */
export function errorCodeOf({ code, errno }: NodeJS.ErrnoException): string | undefined {
  return errno === -constants.errno.EDQUOT ? 'EDQUOT' : code;
}
