import type { ComponentChildren, JSX } from 'preact';
import { useId } from 'preact/hooks';

interface FieldProps {
  readonly label: ComponentChildren;
  readonly value: string;
  readonly onInput: (value: string) => void;
  readonly type?: 'text' | 'password';
  readonly hint?: ComponentChildren;
  readonly placeholder?: string;
  readonly isFirst?: boolean;
  readonly isInvalid?: boolean;
  /** Autofill is off by default, so that the browser does not insert the administrator's own password. */
  readonly autocomplete?: 'username' | 'current-password';
  /** The field must be filled in, and has this name for password managers. */
  readonly requiredAs?: string;
  /** What the browser offers while the user types. */
  readonly suggestions?: readonly string[];
}

export function Field(props: FieldProps): JSX.Element {
  const { label, value, onInput, type = 'text', hint, placeholder, isFirst = false, suggestions } = props;
  const id = useId();
  const attributes = {
    id,
    value,
    placeholder,
    ...(props.requiredAs !== undefined && { name: props.requiredAs, required: true }),
    autofocus: isFirst,
    autocomplete: props.autocomplete ?? (type === 'password' ? 'new-password' : 'off'),
    autocapitalize: 'off',
    spellcheck: false,
    'aria-invalid': props.isInvalid === true || undefined,
    'aria-describedby': hint === undefined ? undefined : `${id}-hint`,
    onInput: (event: { currentTarget: HTMLInputElement }) => onInput(event.currentTarget.value),
  } as const;
  return (
    <div class="field">
      <label for={id}>{label}</label>
      {type === 'password' ? (
        <input {...attributes} type="password" />
      ) : suggestions === undefined ? (
        <input {...attributes} />
      ) : (
        <input {...attributes} list={`${id}-list`} />
      )}
      {suggestions !== undefined && (
        <datalist id={`${id}-list`}>
          {suggestions.map((text) => (
            <option key={text} value={text} />
          ))}
        </datalist>
      )}
      {hint !== undefined && (
        <small id={`${id}-hint`} class="note">
          {hint}
        </small>
      )}
    </div>
  );
}

interface SelectProps<T extends string> {
  readonly label: string;
  readonly value: T;
  /** The text of each value. */
  readonly options: Readonly<Record<T, string>>;
  readonly onChange: (value: T) => void;
  /** Only screen readers get the label. */
  readonly isBare?: boolean;
}

export function Select<T extends string>(props: SelectProps<T>): JSX.Element {
  const { label, value, options, onChange, isBare = false } = props;
  const select = (
    <select aria-label={label} value={value} onChange={(event) => onChange(event.currentTarget.value as T)}>
      {Object.entries<string>(options).map(([name, text]) => (
        <option key={name} value={name}>
          {text}
        </option>
      ))}
    </select>
  );
  if (isBare) return select;
  return (
    <label class="field">
      <span>{label}</span>
      {select}
    </label>
  );
}

/** A choice among a few options, all of which are in sight. */
export function SegmentedControl<T extends string>({ label, value, options, onChange }: SelectProps<T>): JSX.Element {
  return (
    <div class="segments" role="group" aria-label={label}>
      {Object.entries<string>(options).map(([name, text]) => (
        <button key={name} type="button" aria-pressed={name === value} onClick={() => onChange(name as T)}>
          {text}
        </button>
      ))}
    </div>
  );
}

interface CheckboxProps {
  readonly isChecked: boolean;
  readonly onChange: (isChecked: boolean) => void;
  readonly children: ComponentChildren;
}

export function Checkbox({ isChecked, onChange, children }: CheckboxProps): JSX.Element {
  return (
    <label class="checkbox">
      <input type="checkbox" checked={isChecked} onChange={(event) => onChange(event.currentTarget.checked)} />
      <span>{children}</span>
    </label>
  );
}

/** The list with or without one item. */
export function toggled<T>(list: readonly T[], item: T, isIn: boolean): T[] {
  const others = list.filter((each) => each !== item);
  return isIn ? [...others, item] : others;
}
