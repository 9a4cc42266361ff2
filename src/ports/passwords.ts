/**
 * Makes and checks hashes of passwords. Both take long on purpose, and run beside the main thread.
 */
export interface Passwords {
  /** Returns the hash as text, with its salt and its settings. */
  hash(password: string): Promise<string>;
  /** Resolves with false for the empty hash '', after as much time as for a real hash. */
  verify(hash: string, password: string): Promise<boolean>;
}
