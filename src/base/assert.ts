/**
 * Ends the current operation when an invariant does not hold. An AssertionFailure is never caught
 * below the composition root: the process ends with its message, because its state is unknown.
 */
export class AssertionFailure extends Error {
  override readonly name = 'AssertionFailure';
}

/** Pass a constant `message`. A template would be built at each call, and V8 takes 0.2 us to format a number. */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new AssertionFailure(message);
}

/**
 * The default branch of a switch over a closed union calls this, so a new member does not compile.
 */
export function unreachable(value: never): never {
  throw new AssertionFailure(`unreachable: ${String(value)}`);
}
