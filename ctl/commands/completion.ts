/** The `completion` command, which prints a shell script that calls `quoratectl __complete`. */
import { usageError } from '../core/failure.ts';
import type { Command } from './command.ts';

/** Completion scripts by shell. Names may contain any character, so each script quotes the words that it inserts. */
const scripts: Readonly<Record<string, string>> = {
  bash: `_quoratectl() {
  local value text
  COMPREPLY=()
  while IFS=$'\\t' read -r value text; do
    printf -v value %q "$value"
    COMPREPLY+=("$value")
  done < <(quoratectl __complete "\${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null)
}
complete -o default -F _quoratectl quoratectl
`,
  zsh: `_quoratectl() {
  local value text
  local -a found
  while IFS=$'\\t' read -r value text; do
    value=\${value//\\\\/\\\\\\\\}
    found+=("\${value//:/\\\\:}:$text")
  done < <(quoratectl __complete "\${(@)words[2,CURRENT]}" 2>/dev/null)
  if (( $#found )); then _describe quoratectl found; else _files; fi
}
compdef _quoratectl quoratectl
`,
  fish: `function __quoratectl
  set -l found (quoratectl __complete (commandline -opc)[2..-1] (commandline -ct) 2>/dev/null)
  if test (count $found) -gt 0
    printf '%s\\n' $found
  else
    __fish_complete_path (commandline -ct)
  end
end
complete -c quoratectl -f -a '(__quoratectl)'
`,
};

export const completion: Command = async ({ args, host }) => {
  const [shell = ''] = args;
  const script = Object.hasOwn(scripts, shell) ? scripts[shell] : undefined;
  if (script === undefined) throw usageError(`${JSON.stringify(args[0])} is not bash, zsh or fish`);
  await host.print(script);
  return 'done';
};
