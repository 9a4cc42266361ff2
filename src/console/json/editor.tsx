import { defaultKeymap, history, historyKeymap } from '@codemirror/commands';
import { json } from '@codemirror/lang-json';
import {
  bracketMatching,
  codeFolding,
  foldGutter,
  foldKeymap,
  HighlightStyle,
  indentOnInput,
  syntaxHighlighting,
} from '@codemirror/language';
import { linter, lintGutter, type Diagnostic } from '@codemirror/lint';
import { highlightSelectionMatches, search, searchKeymap } from '@codemirror/search';
import { Compartment, EditorState, Facet, type Extension } from '@codemirror/state';
import {
  Decoration,
  drawSelection,
  EditorView,
  highlightActiveLine,
  keymap,
  lineNumbers,
  placeholder,
} from '@codemirror/view';
import { tags } from '@lezer/highlight';
import { effect, type ReadonlySignal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { fromRelaxedJson, type Rewritten } from '../../encoding/text/relaxed-json.ts';
import type { Violation } from '../../base/errors.ts';
import { violationText } from '../api/schemas.ts';
import { syntaxProblem } from './syntax.ts';
import { pointerFinder } from './text.ts';

interface EditorProps {
  readonly text: ReadonlySignal<string>;
  readonly isJson: boolean;
  /** Accepts relaxed JSON, in which names need no quotes. */
  readonly isRelaxed?: boolean;
  readonly isReadOnly: boolean;
  readonly label: string;
  readonly placeholder?: string;
  /** It looks like a field of a form, and grows with its text. */
  readonly isCompact?: boolean;
  /** Why the node has refused this text. The line of each is marked. */
  readonly violations?: readonly Violation[];
  readonly onChange: (text: string) => void;
  /** If this is set, the editor takes the focus and then calls it. */
  readonly onFocused?: (() => void) | undefined;
}

const LOOK = EditorView.theme({
  '&': { height: '100%', fontSize: 'var(--code-size)', color: 'var(--text)', backgroundColor: 'var(--surface)' },
  '&.cm-focused': { outline: 'none' },
  '.cm-scroller': { fontFamily: 'var(--mono)', lineHeight: '1.6' },
  '.cm-content': { padding: '10px 0', caretColor: 'var(--text)' },
  '.cm-line': { padding: '0 16px 0 6px' },
  '.cm-gutters': { backgroundColor: 'var(--surface)', color: 'var(--muted)', border: 'none', paddingLeft: '8px' },
  '.cm-activeLine, .cm-activeLineGutter': { backgroundColor: 'var(--line-active)' },
  '&:not(.cm-focused) .cm-activeLine, &:not(.cm-focused) .cm-activeLineGutter': { backgroundColor: 'transparent' },
  '.cm-cursor': { borderLeftColor: 'var(--text)' },
  '&.cm-focused > .cm-scroller > .cm-selectionLayer .cm-selectionBackground, .cm-selectionBackground': {
    backgroundColor: 'var(--selection)',
  },
  '&.cm-focused .cm-matchingBracket': { backgroundColor: 'var(--selection)', outline: 'none' },
  '.cm-foldPlaceholder': {
    background: 'var(--raised)',
    border: '1px solid var(--line)',
    color: 'var(--muted)',
    padding: '0 6px',
  },
  '.cm-foldGutter span': { cursor: 'pointer' },
  '.cm-panels': { backgroundColor: 'var(--raised)', color: 'var(--text)', borderColor: 'var(--line)' },
  '.cm-panel.cm-search': { padding: '8px 36px 8px 14px', fontFamily: 'var(--font)' },
  '.cm-panel.cm-search label': { fontSize: 'var(--small)' },
  '.cm-panel.cm-search [name=close]': { right: '10px', top: '6px', color: 'var(--muted)' },
  '.cm-textfield, .cm-button': {
    minHeight: '26px',
    border: '1px solid var(--line-strong)',
    borderRadius: '5px',
    background: 'var(--surface)',
    color: 'var(--text)',
    fontSize: 'var(--small)',
  },
  '.cm-tooltip': {
    backgroundColor: 'var(--raised)',
    color: 'var(--text)',
    border: '1px solid var(--line-strong)',
    borderRadius: '6px',
  },
  '.cm-lint-marker-error': {
    content: 'none',
    width: '8px',
    height: '8px',
    margin: '0 4px',
    borderRadius: '50%',
    backgroundColor: 'var(--danger)',
  },
  '.cm-line.cm-violation, &:not(.cm-focused) .cm-line.cm-violation': { backgroundColor: 'var(--danger-ground)' },
  '.cm-diagnostic-error': { borderLeftColor: 'var(--danger)' },
  '.cm-searchMatch': { backgroundColor: 'var(--match)' },
});

const COMPACT = EditorView.theme({
  '&.cm-editor': { maxHeight: '30vh' },
  '.cm-scroller .cm-content': { padding: '5px 0' },
  '.cm-content .cm-line': { padding: '0 10px' },
  '.cm-placeholder': { color: 'var(--muted)' },
});

const COLORS = HighlightStyle.define([
  { tag: tags.propertyName, color: 'var(--json-name)' },
  { tag: tags.string, color: 'var(--json-string)' },
  { tag: tags.number, color: 'var(--json-number)' },
  { tag: [tags.bool, tags.null], color: 'var(--json-word)' },
  { tag: [tags.separator, tags.squareBracket, tags.brace], color: 'var(--muted)' },
]);

/** Building the text of a larger value causes noticeable lag, so the editor waits for a pause in typing. */
const LARGE_CHARACTERS = 200_000;
const REPORT_MS = 250;
/** Wrapping a line of a megabyte would take seconds. */
const LONGEST_WRAPPED = 20_000;

const IS_RELAXED = Facet.define<boolean, boolean>({ combine: (values) => values.includes(true) });

const DELAY_MS = 250;
const VIOLATED_LINE = Decoration.line({ class: 'cm-violation' });

function hasLongLine(text: string): boolean {
  for (let start = 0; ;) {
    const end = text.indexOf('\n', start);
    if ((end === -1 ? text.length : end) - start > LONGEST_WRAPPED) return true;
    if (end === -1) return false;
    start = end + 1;
  }
}

/** CodeMirror normalizes line ends to `\n`. The editor restores the original line ends in the text it reports. */
function lineEndOf(text: string): string {
  return text.includes('\r\n') ? '\r\n' : '\n';
}

const NO_VIOLATIONS: readonly Violation[] = [];

/** Its styles are in a shadow root, as the page allows no style elements. */
export function Editor(props: EditorProps): JSX.Element {
  const { text, isJson, isReadOnly, label, isCompact = false, violations = NO_VIOLATIONS, onChange } = props;
  const host = useRef<HTMLDivElement>(null);
  const view = useRef<EditorView | null>(null);
  const changed = useRef(onChange);
  const known = useRef('');
  const mode = useRef(new Compartment());
  changed.current = onChange;

  useEffect(() => {
    known.current = text.peek();
    const element = host.current!;
    const root = element.shadowRoot ?? element.attachShadow({ mode: 'open' });
    let timer = 0;
    let lineEnd = lineEndOf(known.current);
    let isReported = true;
    let isChanged = false;
    let isReplacing = false;
    const report = (): void => {
      clearTimeout(timer);
      if (isReported) return;
      isReported = true;
      isChanged = true;
      known.current = created.state.doc.sliceString(0, undefined, lineEnd);
      changed.current(known.current);
    };
    const created = new EditorView({
      root,
      parent: root,
      state: EditorState.create({
        doc: known.current,
        extensions: [
          isCompact ? COMPACT : [lineNumbers(), codeFolding(), foldGutter(), highlightActiveLine()],
          props.placeholder === undefined ? [] : placeholder(props.placeholder),
          IS_RELAXED.of(props.isRelaxed === true),
          history(),
          drawSelection(),
          indentOnInput(),
          bracketMatching(),
          highlightSelectionMatches(),
          search({ top: true }),
          keymap.of([...defaultKeymap, ...historyKeymap, ...searchKeymap, ...foldKeymap]),
          syntaxHighlighting(COLORS),
          LOOK,
          mode.current.of([]),
          EditorView.updateListener.of(({ docChanged, state }) => {
            if (!docChanged || isReplacing) return;
            isReported = false;
            clearTimeout(timer);
            if (state.doc.length < LARGE_CHARACTERS || !isChanged) report();
            else timer = setTimeout(report, REPORT_MS);
          }),
          // Before a shortcut or a button saves the text.
          EditorView.domEventHandlers({
            blur: report,
            keydown: ({ ctrlKey, metaKey }) => void ((ctrlKey || metaKey) && report()),
          }),
        ],
      }),
    });
    view.current = created;
    // Runs in the same step as the change. An effect of Preact would run later, and bring back an
    // earlier text while the user types on.
    const stop = effect(() => {
      const next = text.value;
      if (next === known.current) return;
      known.current = next;
      lineEnd = lineEndOf(next);
      isReported = true;
      isChanged = false;
      isReplacing = true;
      created.dispatch({ changes: { from: 0, to: created.state.doc.length, insert: next } });
      isReplacing = false;
    });
    return () => {
      clearTimeout(timer);
      stop();
      created.destroy();
    };
  }, [text]);

  useEffect(() => {
    const isWrapped = !hasLongLine(text.peek());
    const extensions: Extension[] = [
      EditorView.contentAttributes.of({ 'aria-label': label, 'aria-readonly': String(isReadOnly) }),
      EditorState.readOnly.of(isReadOnly),
      ...(isJson ? [json(), errorMarks(violations), isCompact ? [] : lintGutter()] : []),
      ...(isWrapped ? [EditorView.lineWrapping] : []),
    ];
    view.current?.dispatch({ effects: mode.current.reconfigure(extensions) });
  }, [text, isJson, isReadOnly, label, violations]);

  useEffect(() => {
    const { current } = view;
    const first = current === null ? undefined : diagnosticsOf(current.state, violations)[0];
    if (first !== undefined) current?.dispatch({ effects: EditorView.scrollIntoView(first.from) });
  }, [violations]);

  useEffect(() => {
    if (props.onFocused === undefined) return;
    const current = view.current!;
    // The cursor goes to the end of the last line inside the outer brackets.
    const { doc } = current.state;
    current.dispatch({ selection: { anchor: doc.line(Math.max(1, doc.lines - 1)).to } });
    current.focus();
    props.onFocused();
  }, [props.onFocused]);

  return <div ref={host} class="editor" />;
}

/** Marks in an editor where its text is no JSON, and the line of each violation of a schema. */
function errorMarks(violations: readonly Violation[]): Extension {
  return [
    linter(({ state }) => [...syntaxErrors(state), ...diagnosticsOf(state, violations)], { delay: DELAY_MS }),
    EditorView.decorations.compute(['doc'], (state) => {
      const starts = new Set(diagnosticsOf(state, violations).map(({ from }) => state.doc.lineAt(from).from));
      return Decoration.set([...starts].map((start) => VIOLATED_LINE.range(start)));
    }),
  ];
}

/** Finds the position of each violation, in the order of the text. */
function diagnosticsOf(state: EditorState, violations: readonly Violation[]): Diagnostic[] {
  if (violations.length === 0) return [];
  const { json: text, sourceOffset } = jsonOf(state);
  if (syntaxProblem(text) !== null) return [];
  const find = pointerFinder(text);
  const diagnostics = violations.map((violation): Diagnostic => {
    const from = sourceOffset(find(violation.path));
    return { from, to: state.doc.lineAt(from).to, severity: 'error', message: violationText(violation) };
  });
  return diagnostics.sort((a, b) => a.from - b.from);
}

function jsonOf(state: EditorState): Rewritten {
  const text = state.doc.toString();
  return state.facet(IS_RELAXED) ? fromRelaxedJson(text) : { json: text, sourceOffset: (offset) => offset };
}

function syntaxErrors(state: EditorState): Diagnostic[] {
  const { json: text, sourceOffset } = jsonOf(state);
  const problem = text.trim() === '' ? null : syntaxProblem(text);
  if (problem === null) return [];
  const from = Math.max(0, Math.min(sourceOffset(problem.at), state.doc.length - 1));
  return [{ from, to: Math.min(state.doc.length, from + 1), severity: 'error', message: problem.message }];
}
