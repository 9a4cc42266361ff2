import { linter, type Diagnostic } from '@codemirror/lint';
import type { EditorState, Extension } from '@codemirror/state';
import { Decoration, EditorView } from '@codemirror/view';
import type { Violation } from '../../base/errors.js';
import { violationText } from '../api/schemas.js';
import { syntaxProblem } from './syntax.js';
import { pointerFinder } from './text.js';

const DELAY_MS = 250;
const VIOLATED_LINE = Decoration.line({ class: 'cm-violation' });

/** Marks in an editor where its text is no JSON, and the line of each violation of a schema. */
export function errorMarks(violations: readonly Violation[]): Extension {
  return [
    linter(({ state }) => [...syntaxErrors(state), ...diagnosticsOf(state, violations)], { delay: DELAY_MS }),
    EditorView.decorations.compute(['doc'], (state) => {
      const starts = new Set(diagnosticsOf(state, violations).map(({ from }) => state.doc.lineAt(from).from));
      return Decoration.set([...starts].map((start) => VIOLATED_LINE.range(start)));
    }),
  ];
}

/** Finds the position of each violation, in the order of the text. */
export function diagnosticsOf(state: EditorState, violations: readonly Violation[]): Diagnostic[] {
  if (violations.length === 0) return [];
  const text = state.doc.toString();
  if (syntaxProblem(text) !== null) return [];
  const find = pointerFinder(text);
  const diagnostics = violations.map((violation): Diagnostic => {
    const from = find(violation.path);
    return { from, to: state.doc.lineAt(from).to, severity: 'error', message: violationText(violation) };
  });
  return diagnostics.sort((a, b) => a.from - b.from);
}

function syntaxErrors(state: EditorState): Diagnostic[] {
  const text = state.doc.toString();
  const problem = text.trim() === '' ? null : syntaxProblem(text);
  if (problem === null) return [];
  const from = Math.max(0, Math.min(problem.at, text.length - 1));
  return [{ from, to: Math.min(text.length, from + 1), severity: 'error', message: problem.message }];
}
