/**
 * An option of `cairn serve`. Its value comes from the flag, else from the environment variable
 * (CAIRN_ + the flag in capitals), else from the file of `--config`, else it is the default.
 */
export interface OptionDefinition {
  /** Without the leading dashes. Also the name of the option in a file. */
  readonly flag: string;
  /** The command line has this flag instead, which is given once for each value of the list. */
  readonly repeatedFlag?: string;
  readonly placeholder: string;
  readonly defaultText: string;
  readonly help: string;
  /** Throws an Error that names what was expected and what was found. */
  readonly parse: (text: string) => unknown;
  /** The value when the option has no default and is not given. Default: '', or an empty list. */
  readonly unset?: 0 | null;
  /** The flag stands alone. In the environment and in a file it has the value `true`. */
  readonly isSwitch?: true;
  /** Its values are separated by commas. A file may have a list of them. */
  readonly isList?: true;
  /** In a file, `~` at its start is the home directory, as it is in a shell. */
  readonly isPath?: true;
  /**
   * Other programs may have a variable of this name, and the default is safe. So a wrong value
   * there only warns.
   */
  readonly hasCommonName?: true;
}
