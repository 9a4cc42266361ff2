type Keys = Readonly<Record<string, (event: KeyboardEvent) => void>>;

const stack: Keys[] = [];

/**
 * Keys that work anywhere on the page, such as `/` or `mod+s` (Ctrl, or Command on a Mac). Keys without `mod` are
 * ignored in input fields. The most recently added shortcut wins. Returns a function that removes the shortcuts.
 */
export function shortcuts(keys: Keys): () => void {
  stack.push(keys);
  return () => void stack.splice(stack.indexOf(keys), 1);
}

addEventListener('keydown', (event) => {
  const isMod = event.ctrlKey || event.metaKey;
  const name = `${isMod ? 'mod+' : ''}${event.key}`;
  if (event.altKey || document.querySelector('dialog[open]') !== null) return;
  if (!isMod && isInField(event)) return;
  const run = stack.findLast((keys) => Object.hasOwn(keys, name))?.[name];
  if (run === undefined) return;
  event.preventDefault();
  run(event);
});

function isInField(event: KeyboardEvent): boolean {
  // The editor is in a shadow root, so `target` is only its host.
  const element = event.composedPath()[0];
  if (!(element instanceof HTMLElement)) return false;
  return element.isContentEditable || (element.matches('input, textarea, select') && !element.matches('[type=range]'));
}
