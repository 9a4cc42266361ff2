/**
 * Returns the message of an error, or the next best description if the message is empty. When all addresses of a host
 * fail, Node.js throws an AggregateError that has its reasons only in `errors`.
 */
export function errorMessage(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  // A plugin may throw an error whose message is not a string.
  const message: unknown = error.message;
  if (message !== '') return String(message);
  if (error instanceof AggregateError && error.errors.length > 0) {
    return [...new Set(error.errors.map(errorMessage))].join(', ');
  }
  return 'code' in error ? String(error.code) : error.name;
}
