import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { SegmentedControl } from '../parts/fields.tsx';
import { Icon } from '../parts/icons.tsx';
import { settings, type Language } from '../state/settings.ts';
import type { Snippets } from './snippets.ts';

const LANGUAGES = { curl: 'curl', typescript: 'TypeScript', cli: 'Command line' };
const COPIED_MS = 1_500;

/** The choice applies to all code on the page, and is remembered for the next visit. */
export function LanguageSwitch(): JSX.Element {
  const choose = (language: Language): void => void (settings.language.value = language);
  return (
    <SegmentedControl
      label="Language of the code"
      value={settings.language.value}
      options={LANGUAGES}
      onChange={choose}
    />
  );
}

export function SameAsCode({ snippets }: { readonly snippets: Snippets }): JSX.Element {
  return (
    <details class="same-as-code">
      <summary>Do this from a terminal or a program</summary>
      <LanguageSwitch />
      <Code text={snippets[settings.language.value] || 'The cairn command has no such action.'} />
    </details>
  );
}

interface CodeProps {
  readonly text: string;
  readonly label?: string;
  /** What to put in place of each word. Words that `text` lacks are not mentioned. */
  readonly placeholders?: Readonly<Record<string, string>>;
}

export function Code({ text, label = 'Copy', placeholders = {} }: CodeProps): JSX.Element {
  const words = text.split(' ');
  return (
    <>
      <div class="code">
        <pre tabIndex={0} aria-label="Code">
          {text}
        </pre>
        <CopyButton text={text} label={label} />
      </div>
      {Object.keys(placeholders)
        .filter((word) => words.includes(word))
        .map((word) => (
          <p key={word} class="note">
            Replace <code>{word}</code> with {placeholders[word]}.
          </p>
        ))}
    </>
  );
}

export function CopyButton({ text, label }: { readonly text: string; readonly label: string }): JSX.Element {
  const [state, setState] = useState<'ready' | 'copied' | 'failed'>('ready');
  const copy = async (): Promise<void> => {
    const isCopied = await copyText(text);
    setState(isCopied ? 'copied' : 'failed');
    setTimeout(() => setState('ready'), COPIED_MS);
  };
  const shown = state === 'ready' ? label : state === 'copied' ? 'Copied' : 'Select the text to copy it';
  return (
    <button
      type="button"
      class="button quiet only-icon copy"
      aria-label={shown}
      title={shown}
      onClick={() => void copy()}
    >
      <Icon name={state === 'copied' ? 'check' : 'copy'} />
      <span class="hidden" role="status">
        {state === 'ready' ? '' : shown}
      </span>
    </button>
  );
}

async function copyText(text: string): Promise<boolean> {
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch {
    return copySelected(text);
  }
}

/** Browsers have `navigator.clipboard` only on pages with TLS or on the same machine. */
function copySelected(text: string): boolean {
  const field = document.createElement('textarea');
  field.value = text;
  const container = document.querySelector('dialog[open]') ?? document.body;
  container.append(field);
  field.select();
  const isCopied = document.execCommand('copy');
  field.remove();
  return isCopied;
}
