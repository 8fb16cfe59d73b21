/** Completion of commands and options for bash and zsh. */
import { type Command, command } from './command.ts'
import { CommandError } from './errors.ts'
import { argument } from './options.ts'
import { acceptedOptions } from './usage.ts'

/** Completes all commands of the program, itself included. */
export const completion = command({
  name: 'completion',
  description: 'Print the completion for a shell: source <(mqadmin completion bash), or zsh',
  example: 'bash',
  options: { shell: argument() },
  async *run({ invocation: { commands } }, { shell }) {
    if (shell !== 'bash' && shell !== 'zsh')
      throw new CommandError('name your shell, bash or zsh: mqadmin completion bash')
    yield { shell, script: shell === 'bash' ? bashText(commands) : zshText(commands) }
  },
  isTextCode: true,
  text: ({ script }) => script
})

/** Returns `-x` and `--long` of each option. */
function flagsOf(command: Command): string[] {
  return acceptedOptions(command).flatMap(({ short, long }) =>
    short === '' ? [`--${long}`] : [`-${short}`, `--${long}`]
  )
}

function bashText(commands: readonly Command[]): string {
  const cases = commands.map(
    command => `    ${command.name}) words="${flagsOf(command).join(' ')}" ;;`
  )
  return `_mqadmin() {
  local words current="\${COMP_WORDS[COMP_CWORD]}"
  if [ "$COMP_CWORD" = 1 ]; then
    words="${commands.map(({ name }) => name).join(' ')} help"
  else case "\${COMP_WORDS[1]}" in
    help) words="${commands.map(({ name }) => name).join(' ')}" ;;
${cases.join('\n')}
  esac fi
  case "$current" in
    -*) COMPREPLY=($(compgen -W "$words" -- "$current")) ;;
    *) if [ "$COMP_CWORD" = 1 ] || [ "\${COMP_WORDS[1]}" = help ]; then
      COMPREPLY=($(compgen -W "$words" -- "$current"))
    else COMPREPLY=($(compgen -f -- "$current")); fi ;;
  esac
}
complete -o filenames -F _mqadmin mqadmin
`
}

function zshText(commands: readonly Command[]): string {
  const names = commands.map(({ name, description }) => `    ${quoted(`${name}:${description}`)}`)
  const cases = commands.map(command => {
    const specs = acceptedOptions(command).map(({ short, long, description, takesValue }) => {
      const text = `[${description.replace(/[[\]:]/g, '\\\\$&')}]${takesValue ? ':value:_files' : ''}`
      const names = short === '' ? [] : [quoted(`-${short}${text}`)]
      return [...names, quoted(`--${long}${text}`)].join(' ')
    })
    return `    ${command.name}) _arguments ${specs.join(' ')} ;;`
  })
  return `#compdef mqadmin
_mqadmin() {
  local -a commands=(
${names.join('\n')}
  )
  if (( CURRENT == 2 )) || [[ $words[2] = help ]]; then
    _describe command commands
    return
  fi
  local name=$words[2]
  shift words
  (( CURRENT-- ))
  case $name in
${cases.join('\n')}
  esac
}
compdef _mqadmin mqadmin
`
}

/** Quotes a word for the shell. */
function quoted(text: string): string {
  return `'${text.replaceAll("'", `'\\''`)}'`
}
