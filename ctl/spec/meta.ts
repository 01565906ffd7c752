/** The specs of the `context`, `completion` and `version` commands. */
import type { CommandSpec } from './spec.ts';

export const metaCommands: readonly CommandSpec[] = [
  {
    name: 'context ls',
    aliases: ['context list'],
    args: '',
    summary: 'list the contexts (named connection settings)',
    load: async () => (await import('../commands/contexts.ts')).ls,
  },
  {
    name: 'context show',
    args: '',
    summary: 'show the effective settings and their sources',
    load: async () => (await import('../commands/contexts.ts')).show,
  },
  {
    name: 'context set',
    args: 'CONTEXT',
    summary: 'create or update a context from the given options',
    details: `Example: quoratectl context set prod --endpoints a:2379,b:2379 --user root --password-file ~/.quorate-root

Contexts store no passwords. An empty value removes a setting.`,
    load: async () => (await import('../commands/contexts.ts')).set,
  },
  {
    name: 'context use',
    args: 'CONTEXT',
    summary: 'set the current context',
    load: async () => (await import('../commands/contexts.ts')).use,
  },
  {
    name: 'context remove',
    args: 'CONTEXT',
    summary: 'delete a context',
    load: async () => (await import('../commands/contexts.ts')).remove,
  },
  {
    name: 'completion',
    args: 'SHELL',
    summary: 'print the completion script for bash, zsh or fish',
    details: `bash: add to ~/.bashrc   eval "$(quoratectl completion bash)"
zsh:  add to ~/.zshrc    source <(quoratectl completion zsh)
fish: quoratectl completion fish > ~/.config/fish/completions/quoratectl.fish`,
    load: async () => (await import('../commands/completion.ts')).completion,
  },
  {
    name: 'version',
    args: '',
    summary: 'print the version of quoratectl',
    load: async () => (await import('../commands/version.ts')).version,
  },
];
