/** The first answer that showed a value. The value was written by then. */
export interface Sighting {
  readonly revision: number;
  readonly returned: number;
}
