/** The specs of the `context`, `completion` and `version` commands. */
import type { CommandSpec } from './spec.js';

export const ownCommands: readonly CommandSpec[] = [
  {
    name: 'context ls',
    aliases: ['context list'],
    args: '',
    summary: 'list the clusters that have a name',
    options: [],
    load: async () => (await import('../commands/contexts.js')).ls,
  },
  {
    name: 'context show',
    args: '',
    summary: 'show the settings that count now, and where each comes from',
    options: [],
    load: async () => (await import('../commands/contexts.js')).show,
  },
  {
    name: 'context set',
    args: 'CONTEXT',
    summary: 'make or change a context, from the options that are given',
    details: `Such as: quoratectl context set prod --endpoints a:2379,b:2379 --user root --password-file ~/.quorate-root

The file holds no passwords. An empty value takes a setting out.`,
    options: [],
    load: async () => (await import('../commands/contexts.js')).set,
  },
  {
    name: 'context use',
    args: 'CONTEXT',
    summary: 'make a context the current one',
    options: [],
    load: async () => (await import('../commands/contexts.js')).use,
  },
  {
    name: 'context remove',
    args: 'CONTEXT',
    summary: 'forget a context',
    options: [],
    load: async () => (await import('../commands/contexts.js')).remove,
  },
  {
    name: 'completion',
    args: 'SHELL',
    summary: 'print what makes bash, zsh or fish complete commands, options and names',
    details: `bash: add to ~/.bashrc   eval "$(quoratectl completion bash)"
zsh:  add to ~/.zshrc    source <(quoratectl completion zsh)
fish: quoratectl completion fish > ~/.config/fish/completions/quoratectl.fish`,
    options: [],
    load: async () => (await import('../commands/completion.js')).completion,
  },
  {
    name: 'version',
    args: '',
    summary: 'print the release of quoratectl',
    options: [],
    load: async () => (await import('../commands/version.js')).version,
  },
];
