/**
 * Ends the current operation when an invariant does not hold. An AssertionFailure is never caught
 * below the composition root: the process ends with its message, because its state is unknown.
 */
export class AssertionFailure extends Error {
  override readonly name = 'AssertionFailure';
}

/** `message` has no values in it: it would be built at each call, and numbers take V8 0.2 us. */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new AssertionFailure(message);
}

/**
 * The default branch of a switch over a closed union calls this, so a new member does not compile.
 */
export function unreachable(value: never): never {
  throw new AssertionFailure(`unreachable: ${String(value)}`);
}
