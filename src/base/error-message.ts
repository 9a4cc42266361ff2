/**
 * Returns the message of an error, or the next best description if the message is empty. When all addresses of a host
 * fail, Node.js throws an AggregateError that has its reasons only in `errors`.
 */
export function errorMessage(error: unknown): string {
  if (!isError(error)) return String(error);
  // A plugin may throw an error whose message is not a string.
  const message: unknown = error.message;
  if (message !== '') return String(message);
  if ('errors' in error && Array.isArray(error.errors) && error.errors.length > 0) {
    return [...new Set(error.errors.map(errorMessage))].join(', ');
  }
  return 'code' in error ? String(error.code) : error.name;
}

/** Under Jest, the errors of Node.js come from another realm, and fail `instanceof`. */
export function isError(value: unknown): value is Error {
  return value instanceof Error || Object.prototype.toString.call(value) === '[object Error]';
}
