/**
 * Makes and checks hashes of passwords. Both take long on purpose, and run beside the main thread.
 */
export interface Passwords {
  /** Returns the hash as text, with its salt and its settings. */
  hash(password: string): Promise<string>;
  /** False for '', which is no hash. It then takes as long as for a real one. */
  verify(hash: string, password: string): Promise<boolean>;
}
