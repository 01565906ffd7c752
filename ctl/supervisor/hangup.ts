/** Decides whether SIGHUP is ignored. Node.js resets ignored signals at startup, so nohup is inferred from stdio. */
import { closeSync, fstatSync, openSync } from 'node:fs';
import { isatty } from 'node:tty';
import type { Host } from '../core/host.ts';
import type { Output } from '../output/output.ts';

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
 * Guesses whether this process runs under nohup: it has a controlling terminal, but stdin, stdout and stderr are all
 * redirected. Without a controlling terminal no hangup can occur, so every SIGHUP is deliberate. A socket as stdout
 * indicates a process manager. Call this at startup, because a hangup removes the controlling terminal.
 */
function isUnderNohup(): boolean {
  return ![0, 1, 2].some((fd) => isatty(fd)) && !fstatSync(1).isSocket() && hasControllingTerminal();
}

function hasControllingTerminal(): boolean {
  try {
    closeSync(openSync('/dev/tty', 'r'));
    return true;
  } catch {
    return false;
  }
}
