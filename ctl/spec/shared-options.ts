/** Options and help texts that several groups of commands share. */
import type { OptionSpec } from './spec.ts';

export const rangeOptions: readonly OptionSpec[] = [
  { name: 'prefix', summary: 'select all keys that start with KEY' },
  { name: 'from-key', summary: 'select all keys greater than or equal to KEY' },
];

export const allKeysOption: OptionSpec = { name: 'all', summary: 'select every key, instead of KEY' };

export const localOption: OptionSpec = {
  name: 'local',
  summary: 'read the local state of one member; works without a leader but may be stale',
};

export const eventsOption: OptionSpec = { name: 'events', value: 'COUNT', summary: 'exit after this many events' };

export const hangupOption: OptionSpec = {
  name: 'on-hup',
  value: 'forward|ignore',
  summary: 'what to do with HUP; default: ignore under nohup, else forward',
};

export const SIGNAL_DETAILS = `HUP is ignored under nohup. Node.js hides whether nohup was used, so quoratectl assumes it when it
starts with a controlling terminal, none of stdin, stdout and stderr is a terminal, and stdout is
not a socket. Without a controlling terminal, as under a service manager, HUP is forwarded. --on-hup
overrides this.

A signal that is sent to every process, as when systemd stops a unit, reaches the command once. To
detect this case, quoratectl delays each signal that it forwards by 250 ms.

This command does not run on Windows. On macOS it stops only the process group of the command.`;
