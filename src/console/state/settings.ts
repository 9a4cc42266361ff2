import { effect, signal, type Signal } from '@preact/signals';

export type Theme = 'system' | 'light' | 'dark';
export type Language = 'curl' | 'typescript' | 'cli';

const THEMES: readonly Theme[] = ['system', 'light', 'dark'];
const LANGUAGES: readonly Language[] = ['curl', 'typescript', 'cli'];

/** What this browser remembers. */
export const settings = {
  theme: remembered<Theme>('theme', THEMES, 'system'),
  /** The language of the code that is copied. */
  language: remembered<Language>('language', LANGUAGES, 'curl'),
  isReadOnly: rememberedFlag('read-only'),
};

effect(() => {
  document.documentElement.dataset['theme'] = settings.theme.value;
});

export function nextTheme(): void {
  const next = (THEMES.indexOf(settings.theme.peek()) + 1) % THEMES.length;
  settings.theme.value = THEMES[next]!;
}

function remembered<T extends string>(name: string, allowed: readonly T[], otherwise: T): Signal<T> {
  const found = read(name);
  const value = signal(allowed.find((one) => one === found) ?? otherwise);
  effect(() => write(name, value.value));
  return value;
}

function rememberedFlag(name: string): Signal<boolean> {
  const value = signal(read(name) === 'true');
  effect(() => write(name, String(value.value)));
  // From another tab of this browser.
  addEventListener('storage', ({ key, newValue }) => {
    if (key === `cairn.${name}`) value.value = newValue === 'true';
  });
  return value;
}

// A browser that stores nothing for this page throws here.
function read(name: string): string | null {
  try {
    return localStorage.getItem(`cairn.${name}`);
  } catch {
    return null;
  }
}

function write(name: string, value: string): void {
  try {
    localStorage.setItem(`cairn.${name}`, value);
  } catch {
    // The setting then lasts as long as the page.
  }
}
