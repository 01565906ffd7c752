/** An in-memory cluster with a run's users and roles, and a token for each user who authenticates. */
import { AuthDefinition } from '../../../proto/gen/etcd/auth.ts';
import type { Connection } from '../../../client/transport/transport.ts';
import { SdkCluster } from '../../client/sdk-cluster.ts';
import type { Caller } from './call-rules.ts';
import type { Accounts } from './accounts.ts';
import {
  authCall,
  setupCalls,
  type EncodedCall,
  TOKEN_INVALIDATION_CALLS,
  loginCall,
  tokenIn,
} from './account-calls.ts';
import type { AuthResult } from './auth-result.ts';
import type { Until } from './lease-state.ts';
import { call } from './member-call.ts';

const { methods } = AuthDefinition;

export class AuthCluster extends SdkCluster {
  /** Keyed by user name. */
  readonly tokens = new Map<string, string>();

  readonly until: Until = (holds) => this.nodes.until(holds);

  connectionTo(member: bigint): Connection {
    return this.quiet.connect(`m${member}:1`);
  }

  async setUp(accounts: Accounts): Promise<void> {
    await this.startAll();
    for (const each of setupCalls(accounts)) await this.#manage(each);
    for (const user of accounts.users) {
      if (user.login === 'none') continue;
      const { message } = await this.#manage(loginCall(user));
      this.tokens.set(user.name, tokenIn(message));
    }
    for (const each of TOKEN_INVALIDATION_CALLS) await this.#manage(each);
  }

  /** Revokes all roles of these users. */
  async revokeRoles(users: Iterable<Caller>): Promise<void> {
    for (const { name, roles } of new Set(users)) {
      for (const role of roles) await this.#manage(authCall(methods.userRevokeRole, { name, role }));
    }
  }

  /** Sends an Auth call to the leader, as root once root has a token. Throws if the call fails. */
  async #manage({ path, request }: EncodedCall): Promise<AuthResult> {
    const { node } = await this.nodes.untilLeader();
    const pending = call(this.connectionTo(node.id), { path, isStream: false, request }, this.tokens.get('root'));
    await this.until(() => pending.result !== undefined);
    const { result } = pending;
    if (!result?.detail.startsWith('OK')) throw new Error(`${path}: ${result?.detail}`);
    return result;
  }
}
