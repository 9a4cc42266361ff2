/**
 * The scripts know no command. For each Tab they ask the program, so they stay right after an
 * upgrade. The first line of its answer is `words`, `files` or `folders`. Each further line is a
 * word, a tab and a description.
 */
export const SCRIPTS = {
  bash: `# Completion of cairn for bash 4 and newer.
_cairn() {
  local kind word description
  COMPREPLY=()
  {
    read -r kind
    while IFS=$'\\t' read -r word description; do COMPREPLY+=("$word"); done
  } < <(command cairn completion bash --line="\${COMP_LINE:0:COMP_POINT}" 2>/dev/null)
  case $kind in
    files) compopt -o default ;;
    folders) compopt -o dirnames ;;
  esac
  return 0
}
complete -F _cairn cairn
`,
  zsh: `#compdef cairn
_cairn() {
  local -a lines described
  local line
  lines=("\${(@f)$(command cairn completion zsh --line="\${words[1,CURRENT-1]} $PREFIX" 2>/dev/null)}")
  compset -P 1 '--[^=]#='
  case $lines[1] in
    files) _files ;;
    folders) _files -/ ;;
    *)
      for line in "\${(@)lines[2,-1]}"; do described+=("\${\${line/$'\\t'/:}%:}"); done
      _describe cairn described
      ;;
  esac
}
if [[ $funcstack[1] == _cairn ]]; then _cairn "$@"; else compdef _cairn cairn; fi
`,
  fish: `# Completion of cairn for fish.
function __cairn_complete
    set -l word (commandline -ct)
    set -l before (string escape -- (commandline -opc))
    set -l lines (command cairn completion fish --line="$before $word" 2>/dev/null)
    set -l flag (string match -r -- '^--[^=]*=' $word)
    set -l value (string replace -r -- '^--[^=]*=' '' $word)
    switch "$lines[1]"
        case files
            set lines (__fish_complete_path "$value")
        case folders
            set lines (__fish_complete_directories "$value")
        case '*'
            set -e lines[1]
    end
    for line in $lines
        echo "$flag$line"
    end
end
complete -c cairn -f -a '(__cairn_complete)'
`,
} as const;

export type Shell = keyof typeof SCRIPTS;
