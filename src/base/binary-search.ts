/**
 * The number of items for which `isBefore` holds. These items must precede all others. Searches that run for each row
 * have their own loops, because a callback for each step would slow them down.
 */
export function binarySearch(length: number, isBefore: (index: number) => boolean): number {
  let low = 0;
  let high = length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isBefore(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}
