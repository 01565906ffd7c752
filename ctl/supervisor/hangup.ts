/** Decides whether SIGHUP is ignored. Node.js resets ignored signals at startup, so nohup is inferred from stdio. */
import { closeSync, fstatSync, openSync } from 'node:fs';
import { isatty } from 'node:tty';
import type { Host } from '../core/host.js';
import type { Output } from '../output/output.js';

/** Calls `listener` for each signal that the command should receive, until the returned function is called. */
export function onForwardedSignal(
  { host, output }: { readonly host: Host; readonly output: Output },
  listener: (name: NodeJS.Signals) => void,
  onHup: 'forward' | 'ignore' = isUnderNohup() ? 'ignore' : 'forward',
): () => void {
  return host.onSignal(['SIGHUP', 'SIGINT', 'SIGTERM', 'SIGQUIT'], (name) => {
    if (name === 'SIGHUP' && onHup === 'ignore') output.note('quoratectl: ignored SIGHUP');
    else listener(name);
  });
}

/**
 * Guesses whether this process runs under nohup: none of stdin, stdout and stderr is a terminal. Returns false under a
 * service manager, which sends SIGHUP to reload. There, stdout is a socket, or it is a pipe and the process has no
 * controlling terminal.
 */
function isUnderNohup(): boolean {
  if ([0, 1, 2].some((fd) => isatty(fd))) return false;
  const stdout = fstatSync(1);
  return stdout.isFIFO() ? hasControllingTerminal() : !stdout.isSocket();
}

function hasControllingTerminal(): boolean {
  try {
    closeSync(openSync('/dev/tty', 'r'));
    return true;
  } catch {
    return false;
  }
}
