/** The platform differences that affect a command that runs under a lock. */
import { Failure } from '../core/failure.js';

/** Throws on Windows, which has no process groups or signals to stop a command and its children. */
export function checkPlatform(command: string): void {
  if (process.platform !== 'win32') return;
  const reason = 'it could not stop the command when the lock is lost';
  throw new Failure('failed', `${command} is not supported on Windows: ${reason}. Use WSL or a Linux container`);
}

/** How far `os.uptime()` can jump at once. Outside Linux it may count whole seconds. */
export function uptimeStepMs(): number {
  return process.platform === 'linux' ? 0 : 1_000;
}
