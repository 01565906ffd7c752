import { Auth, Roles, Users } from './auth.ts';
import { Diagnosis } from './diagnosis.ts';
import { Alarms, Maintenance } from './maintenance.ts';
import { Members } from './members.ts';
import { AdminRpc, type AdminRpcDeps } from './rpc.ts';

/**
 * Cluster administration: `client.admin`, or the result of `createAdmin`.
 *
 * Every call takes `timeout`, `signal` and, to address one member, `endpoint`, and rejects with a `QuorateError`. Calls
 * use no session, so a change whose response is lost is not retried: its error has the `outcome` `unknown`.
 *
 * @example
 * for (const member of await client.admin.members.list()) console.log(member.id, member.name);
 */
export class Admin {
  readonly members: Members;
  readonly auth: Auth;
  readonly users: Users;
  readonly roles: Roles;
  readonly alarms: Alarms;
  readonly maintenance: Maintenance;
  readonly diagnosis: Diagnosis;
  readonly rpc: AdminRpc;
  readonly #deps: AdminRpcDeps;

  /** @internal Use `client.admin` or `createAdmin`. */
  constructor(deps: AdminRpcDeps) {
    this.#deps = deps;
    this.rpc = new AdminRpc(deps);
    this.members = new Members(this.rpc, deps.usesTls, () => this.endpoints);
    this.auth = new Auth(this.rpc);
    this.users = new Users(this.rpc);
    this.roles = new Roles(this.rpc);
    this.alarms = new Alarms(this.rpc);
    this.maintenance = new Maintenance(this.rpc, deps);
    this.diagnosis = new Diagnosis(this.rpc);
  }

  /** The `host:port` addresses that calls fail over between. */
  get endpoints(): readonly string[] {
    return this.#deps.rotation.addresses;
  }
}

/** The result of `createAdmin`: the admin API with connections of its own. */
export interface AdminClient extends Admin {
  /** Closes the connections. Pending and later calls reject with CLOSED. */
  close(): void;
}
