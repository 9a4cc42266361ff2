/** The randomness of a node: the system's in production, a seeded generator in the simulator. */
export interface Random {
  /** A uniform integer in [0, 2^32). */
  uint32(): number;
  /** Fills the whole array. */
  fill(target: Uint8Array): void;
}

export function randomHex(random: Random, byteCount: number): string {
  const bytes = new Uint8Array(byteCount);
  random.fill(bytes);
  return Buffer.from(bytes).toString('hex');
}
