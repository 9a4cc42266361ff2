/** The library has no types of its own. These cover what Cairn uses. */
declare module 'fs-native-extensions' {
  /** Locks the whole file. False when another descriptor holds the lock. */
  export function tryLock(descriptor: number, options?: { readonly shared: boolean }): boolean;
}
