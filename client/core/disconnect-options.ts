/** The option `releaseOnDisconnect`, which leases, locks and workers share. */
import { checkInteger, invalid } from './numbers.ts';
import { checkOptions } from './option-names.ts';
import type { PlainOptions } from './plain-options.ts';

/** The option that ends a lease soon after its process has died. */
export interface DisconnectOptions extends PlainOptions {
  /**
   * Ends the lease before its TTL if the client's connection closes, as when its process is killed, and the client does
   * not renew through any member within `grace` milliseconds (100 to 60,000; `true` means 500). A live client whose
   * connection breaks must also renew within that time, or it loses the lease. Default: false.
   *
   * With `outageGrace`, such a client is at risk instead, and continues. The cluster then ends the lease early only while
   * another client stays connected, and at the earliest after a second. The client is also at risk while its last
   * renewal is older than both 1 s and `grace`, and renews three times as often as that.
   */
  readonly releaseOnDisconnect?: boolean | { readonly grace: number } | undefined;
}

const RECONNECT_MS = 500;
const RECONNECT_MS_MIN = 100;
const RECONNECT_MS_MAX = 60_000;

/** Returns the grace period in milliseconds, or undefined if the option is off. Throws INVALID_ARGUMENT. */
export function reconnectMsOf({ releaseOnDisconnect: option }: DisconnectOptions): number | undefined {
  if (option === undefined || option === false) return undefined;
  if (option === true) return RECONNECT_MS;
  if (typeof option !== 'object' || option === null)
    throw invalid('releaseOnDisconnect must be a boolean or { grace }', option);
  checkOptions('releaseOnDisconnect', option, { grace: true });
  checkInteger('releaseOnDisconnect.grace, in milliseconds,', option.grace, RECONNECT_MS_MIN, RECONNECT_MS_MAX);
  return option.grace;
}
