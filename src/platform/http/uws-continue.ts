// A client that sends `Expect: 100-continue` waits for an interim response before it sends the body. uWebSockets.js
// sends that response only if the value is in lower case, but Java writes "100-Continue". The library has no call for
// an interim response, and writes only one status line. So the interim response takes that line, and the final status
// line is written as the beginning of a header.

import type { HttpResponse, RouteHandler } from '../../ports/http.ts';

/** Every write looks this header up, which is faster with bytes than with a string. */
const EXPECT = new TextEncoder().encode('expect').buffer;
const CONTINUE = '100-continue';
/** The methods that imply the status 200 if no status has been written. */
const WRITING_METHODS = ['writeHeader', 'write', 'end', 'tryEnd', 'endWithoutBody'] as const;

/** Adds `100 Continue` for the spellings that the library ignores. */
export function withContinue(handler: RouteHandler): RouteHandler {
  return (response, request) => {
    const expectation = request.getHeader(EXPECT);
    if (expectation !== '' && expectation !== CONTINUE && expectation.toLowerCase() === CONTINUE)
      sendContinue(response);
    handler(response, request);
  };
}

/** Overrides methods of this response only, so that other requests need no wrapper. */
function sendContinue(response: HttpResponse): void {
  response.writeStatus('100 Continue\r\n');
  const writeHeader = response.writeHeader.bind(response);
  let hasStatus = false;
  response.writeStatus = (status) => {
    if (!hasStatus) writeHeader(`HTTP/1.1 ${Buffer.from(status).toString()}\r\nServer`, 'Cairn');
    hasStatus = true;
    return response;
  };
  for (const name of WRITING_METHODS) {
    const method = response[name];
    const withStatus = (...args: unknown[]): unknown => Reflect.apply(method, response.writeStatus('200 OK'), args);
    Object.assign(response, { [name]: withStatus });
  }
}
