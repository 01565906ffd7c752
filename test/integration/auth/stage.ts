/** An in-memory cluster with a run's users and roles, and a token for each user who authenticates. */
import { AuthDefinition } from '@quorate/proto/etcd/auth.js';
import type { Connection } from '../../../client/transport/transport.js';
import { SdkCluster } from '../../client/sdk-cluster.js';
import type { Caller } from './call-rules.js';
import type { Cast } from './cast.js';
import { authCall, castCalls, type EncodedCall, ENDING_CALLS, loginCall, tokenIn } from './cast-calls.js';
import type { Answer } from './answer.js';
import type { Until } from './holdings.js';
import { call } from './member-line.js';

const { methods } = AuthDefinition;

export class Stage extends SdkCluster {
  /** Keyed by user name. */
  readonly tokens = new Map<string, string>();

  readonly until: Until = (holds) => this.nodes.until(holds);

  connectionTo(member: bigint): Connection {
    return this.quiet.connect(`m${member}:1`);
  }

  async set(cast: Cast): Promise<void> {
    await this.startAll();
    for (const each of castCalls(cast)) await this.#manage(each);
    for (const actor of cast.actors) {
      if (actor.login === 'none') continue;
      const { message } = await this.#manage(loginCall(actor));
      this.tokens.set(actor.name, tokenIn(message));
    }
    for (const each of ENDING_CALLS) await this.#manage(each);
  }

  /** Revokes all roles of these users. */
  async revokeRoles(users: Iterable<Caller>): Promise<void> {
    for (const { name, roles } of new Set(users)) {
      for (const role of roles) await this.#manage(authCall(methods.userRevokeRole, { name, role }));
    }
  }

  /** Sends an Auth call to the leader, as root once root has a token. Throws if the call fails. */
  async #manage({ path, request }: EncodedCall): Promise<Answer> {
    const { node } = await this.nodes.untilLeader();
    const pending = call(this.connectionTo(node.id), { path, isStream: false, request }, this.tokens.get('root'));
    await this.until(() => pending.answer !== undefined);
    const { answer } = pending;
    if (!answer?.said.startsWith('OK')) throw new Error(`${path}: ${answer?.said}`);
    return answer;
  }
}
