// The body of a generator runs only when a loop asks for the first item. By then the program may have changed the
// arguments, for example to create a second range. So a call that returns a generator reads its arguments in an
// ordinary function, and only its requests wait for the loop.

/** Runs `readArguments` at once. Its error is thrown by the loop, which is where programs catch the errors of a call. */
export function iterate<Item, Result>(
  readArguments: () => AsyncGenerator<Item, Result, undefined>,
): AsyncGenerator<Item, Result, undefined> {
  try {
    return readArguments();
  } catch (error) {
    return failing(error);
  }
}

// oxlint-disable-next-line require-yield
async function* failing(error: unknown): AsyncGenerator<never, never, undefined> {
  throw error;
}

export async function* mapItems<Item, Mapped>(
  items: AsyncIterable<Item>,
  map: (item: Item) => Mapped,
): AsyncGenerator<Mapped, void, undefined> {
  for await (const item of items) yield map(item);
}
