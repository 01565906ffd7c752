/** Starts and ends the logins of the web console, and passes them to the other members. */
import type { ConsoleDeps } from '../http/console/console-http.ts';
import { QuorateError } from '../lib/quorate-error.ts';
import type { ConsoleTokens } from '../member/auth/console-tokens.ts';
import type { TokenSharing } from '../member/auth/token-sharing.ts';
import { credentialsIn, HERE } from '../rpc/call/credentials.ts';
import type { ConsoleSources } from './console-access.ts';

export function consoleLogin(
  { node, auth, gate }: Pick<ConsoleSources, 'node' | 'auth' | 'gate'>,
  tokens: ConsoleTokens,
  sharing: TokenSharing,
): Pick<ConsoleDeps, 'ready' | 'logIn' | 'logOut'> {
  return {
    async ready() {
      if (gate?.isOpen === false) throw new QuorateError('NO_LEADER', gate.reason);
      await sharing.catchUp();
    },
    logIn(authToken) {
      const caller = auth.callerOf(credentialsIn({ token: authToken }, undefined, HERE));
      const token = tokens.logIn(caller, node.machine.auth, node.machine.sessions.timeMs);
      void sharing.share();
      return token;
    },
    async logOut(token) {
      if (tokens.logOut(token, node.machine.auth, node.machine.sessions.timeMs)) await sharing.share();
    },
  };
}
