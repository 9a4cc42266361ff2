import type { Command, Option } from 'commander';

/** The commands below `command`, with their arguments, flags and variables. */
export function* commandLines(command: Command, parent = ''): Generator<string> {
  const name = `${parent}${command.name()}`;
  for (const each of [command.name(), ...command.aliases()]) yield `command ${parent}${each}`;
  // Scripts give arguments by position, so their names are not listed.
  for (const [index, { required, variadic, argChoices = [] }] of command.registeredArguments.entries()) {
    const argument = `argument ${name} ${index + 1}`;
    yield argument;
    if (!required) yield `${argument} is optional`;
    if (variadic) yield `${argument} repeats`;
    for (const choice of argChoices) yield `${argument} = ${choice}`;
  }
  for (const option of command.options) yield* optionLines(name, option);
  // Some variables belong to no flag, such as those that `cairn lock` sets.
  for (const variable of variablesIn(helpOf(command))) yield `variable ${variable}`;
  for (const child of command.commands) yield* commandLines(child, `${name} `);
}

function* optionLines(command: string, option: Option): Generator<string> {
  for (const flag of [option.short, option.long]) {
    if (flag === undefined) continue;
    if (!option.required) yield `flag ${command} ${flag}`;
    if (option.required || option.optional) yield `flag ${command} ${flag} VALUE`;
  }
  for (const choice of option.argChoices ?? []) yield `flag ${command} ${option.long} = ${choice}`;
  for (const variable of variablesIn(`${option.envVar ?? ''} ${option.description}`)) {
    yield* [`variable ${variable}`, `variable ${variable} of ${command}`];
  }
}

function variablesIn(text: string): string[] {
  return text.match(/\bCAIRN_[A-Z_]*[A-Z]\b/g) ?? [];
}

/** With the text behind the options, which `helpInformation` leaves out. */
function helpOf(command: Command): string {
  let text = '';
  command.configureOutput({ writeOut: (part) => (text += part) }).outputHelp();
  return text;
}
